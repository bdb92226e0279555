package kvfile

import (
	"os"
	"path/filepath"
	"testing"
)

func TestFailedReplacementKeepsTheFileAndIsRepeated(t *testing.T) {
	t.Parallel()
	o := manual(t, filepath.Join(t.TempDir(), "kv.db"), new(""))
	o.put(t, 1)
	o.Save()
	o.Hold()
	o.put(t, 3)
	o.Release()

	// The failed attempt removes this folder, as it would an incomplete file.
	if err := os.Mkdir(o.nextPath(), 0o700); err != nil {
		t.Fatal(err)
	}
	o.Save()
	if o.Err() == nil {
		t.Error("the failure is not reported")
	}
	o.wantSaved(t, 1, "")

	o.Save()
	if err := o.Err(); err != nil {
		t.Errorf("the next save: %v", err)
	}
	o.wantSaved(t, 3, "")
}
