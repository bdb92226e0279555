//go:build unix

package atomicfile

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
	err := errors.Join(Write(path, nil, 0o600), os.Chown(path, 12, 34), Write(path, nil, 0o600), syscall.Stat(path, &stat))
	if err != nil || stat.Uid != 12 || stat.Gid != 34 {
		t.Errorf("got owner %d:%d and error %v, want 12:34", stat.Uid, stat.Gid, err)
	}
}
