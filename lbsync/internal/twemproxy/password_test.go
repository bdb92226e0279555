//go:build unix

package twemproxy

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/config"
)

func TestReadablePassword(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		password        string
		setting, actual fs.FileMode // 0 for none
		warns           bool
	}{
		{"secret", 0, 0, true}, {"secret", 0, 0o644, true}, {"secret", 0o640, 0o644, true},
		{"secret", 0, 0o640, false}, {"secret", 0o640, 0, false}, {"secret", 0o644, 0o644, false}, {"", 0, 0o644, false},
	} {
		dest := filepath.Join(t.TempDir(), "pools.yml")
		if c.actual != 0 {
			if err := errors.Join(os.WriteFile(dest, nil, 0o600), os.Chmod(dest, c.actual)); err != nil {
				t.Fatal(err)
			}
		}
		a := Adapter{cfg: config.Target{Files: []config.File{{Dest: dest, Mode: c.setting}},
			Twemproxy: &config.Twemproxy{Pools: []config.Pool{{Distribution: "ketama", Settings: map[string]string{"redis_auth": c.password}}}}}}
		actual, _ := a.Read(t.Context())
		for _, text := range []string{actual.Exposed, strings.Join(a.Lint(), "")} {
			if strings.Contains(text, "redis_auth") != c.warns || strings.Contains(text, "secret") {
				t.Errorf("%+v: got %q", c, text)
			}
		}
	}
}
