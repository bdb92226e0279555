package provider

import (
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/diag"
)

func TestRenamesWarnInAnyOrder(t *testing.T) {
	t.Parallel()
	old := asset{"entry", "a"}
	for created, want := range map[asset]int{old: 1, {"entry", ""}: 1, {"entry", "b"}: 0, {"tag", "a"}: 0, {"tag", ""}: 0} {
		var first, last renames
		var early, late diag.Diagnostics
		first.created(created, &early)
		first.destroyed(old, &early)
		last.destroyed(old, &late)
		last.created(created, &late)
		if len(early) != want || !early.Equal(late) {
			t.Errorf("%v is created: %v and %v, want %d warnings", created, early, late, want)
		}
	}
}
