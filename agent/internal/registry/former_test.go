package registry

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

func TestFormerInstancesAreSavedAndBounded(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "services.json")
	none := func(api.FormerInstance) bool { return false }
	var list []api.FormerInstance
	for n := range maxFormer + 1 {
		list = append(list, api.FormerInstance{ID: fmt.Sprint("docker:c:", n), Service: "shop"})
	}

	r := newRig(t, path)
	for _, remember := range [][]api.FormerInstance{list, list[1:2]} {
		if err := r.ChangeFormer(none, remember); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.ChangeFormer(none, []api.FormerInstance{{ID: "huge", Notes: strings.Repeat("x", maxFormerSize)}}); err == nil {
		t.Error("a huge instance is accepted")
	}

	if got, want := newRig(t, path).Former(), slices.Concat(list[2:], list[1:2]); !slices.Equal(got, want) {
		t.Errorf("got %d instances, want the newest %d, each once", len(got), len(want))
	}
}
