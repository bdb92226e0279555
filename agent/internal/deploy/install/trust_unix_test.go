//go:build unix

package install

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func TestTrust(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	for dir, mode := range map[string]fs.FileMode{"safe": 0o755, "group": 0o775, "open": 0o777, "sticky": 0o777 | fs.ModeSticky} {
		dir = filepath.Join(top, dir)
		must(t, os.Mkdir(dir, 0o700))
		must(t, os.Chmod(dir, mode))
		must(t, os.WriteFile(filepath.Join(dir, "file"), nil, 0o644))
	}
	for link, target := range map[string]string{"safe/out": "../open/file", "safe/dir": filepath.Join(top, "open"), "safe/in": "file", "open/back": "../safe/file", "safe/loop": "loop"} {
		must(t, os.Symlink(target, filepath.Join(top, link)))
	}
	info, err := os.Stat(filepath.Join(top, "group"))
	must(t, err)
	stranger, owner := account{uid: "4711"}, account{uid: strconv.Itoa(os.Getuid())}
	member := account{uid: "4711", groups: []string{groupOf(info)}}
	for _, tt := range []struct {
		user       account
		path, want string
	}{
		{stranger, "safe/file", "<nil>"}, {stranger, "safe/.env", "<nil>"}, {stranger, "safe/in", "<nil>"},
		{stranger, "group/file", "<nil>"}, {member, "group/file", "/group,"}, {owner, "safe/file", "can change"},
		{stranger, "open/file", "/open,"}, {stranger, "open/back", "/open,"}, {stranger, "safe/out", "/open,"}, {stranger, "safe/dir/file", "/open,"},
		{stranger, "sticky/file", "<nil>"}, {stranger, "sticky/.env", "/sticky,"}, {stranger, "safe/loop", "too many links"},
	} {
		if got := fmt.Sprint(tt.user.checkCannotChange(filepath.Join(top, tt.path), false, maxLinks)); !strings.Contains(got, tt.want) {
			t.Errorf("%s for %+v: got %s, want %s", tt.path, tt.user, got, tt.want)
		}
	}
}
