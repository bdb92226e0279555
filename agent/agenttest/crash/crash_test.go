package crash_test

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/crash"
)

// The images show the faults of a program that overwrites a file, and does not sync its folder.
func TestCarelessWriter(t *testing.T) {
	t.Parallel()
	found := map[string]bool{}
	crash.Test(t, func(dir string, confirm func()) {
		for _, text := range []string{"old", "new"} {
			f, err := os.Create(filepath.Join(dir, "f"))
			if err != nil {
				t.Fatal(err)
			}
			_, err = f.WriteString(text)
			if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
				t.Fatal(err)
			}
			confirm()
		}
	}, func(_ *testing.T, im crash.Image) {
		if text, err := os.ReadFile(filepath.Join(im.Dir, "f")); im.Confirmed > 0 && len(text) == 0 {
			found[fmt.Sprintf("power failure: %t, missing: %t", im.PowerFailure, err != nil)] = true
		}
	})
	want := []string{"power failure: false, missing: false", "power failure: true, missing: true"}
	if got := slices.Sorted(maps.Keys(found)); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
