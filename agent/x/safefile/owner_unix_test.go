//go:build unix

package safefile

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestRootKeepsOwner(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("requires root")
	}
	path := filepath.Join(t.TempDir(), "tokens")
	var stat syscall.Stat_t
	err := errors.Join(Write(path, nil, Options{}), os.Chown(path, 12, 34), Write(path, nil, Options{}), syscall.Stat(path, &stat))
	if err != nil || stat.Uid != 12 || stat.Gid != 34 {
		t.Errorf("got owner %d:%d and error %v, want 12:34", stat.Uid, stat.Gid, err)
	}
}
