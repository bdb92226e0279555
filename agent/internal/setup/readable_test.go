package setup

import (
	"io/fs"
	"testing"
)

func TestMayRead(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		mode     fs.FileMode
		uid, gid int
		want     bool
	}{
		{0o600, 0, 0, false}, {0o640, 0, 0, false}, {0o644, 0, 0, true},
		{0o600, 0, 8, false}, {0o640, 0, 8, true}, {0o600, 7, 0, true},
	} {
		if got := mayRead(tt.mode, owner{tt.uid, tt.gid, true}, "7", []string{"8"}); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}
