package atomicfile_test

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/crash"
	"github.com/gossip/gossip/lbsync/internal/atomicfile"
)

func TestCrash(t *testing.T) {
	t.Parallel()
	opts := atomicfile.Options{Backups: 2}
	crash.Test(t, func(dir string, confirm func()) {
		for i := range 4 {
			if err := atomicfile.Write(filepath.Join(dir, "f"), []byte(strconv.Itoa(i+1)), opts); err != nil {
				t.Fatal(err)
			}
			confirm()
		}
	}, func(t *testing.T, im crash.Image) {
		path := filepath.Join(im.Dir, "f")
		text, err := os.ReadFile(path)
		if n, _ := strconv.Atoi(string(text)); n < im.Confirmed || n == 0 && err == nil {
			t.Errorf("the file has %q, %v", text, err)
		}
		if err := atomicfile.Write(path, []byte("later"), opts); err != nil {
			t.Fatal(err)
		}
		content(t, path, "later")
		if left, _ := filepath.Glob(filepath.Join(im.Dir, ".*")); len(left) > 0 {
			t.Errorf("leftovers: %q", left)
		}
	})
}
