//go:build unix

package reconcile_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// twoRings takes further settings of the file that gets a password.
const twoRings = `
state_dir = "state"
source "gossip" { settle = "0s" }
service "red" {
  endpoint { allow_loopback = true }
}
target "twemproxy" "private" {
  file {
    dest  = "private.yml"
    check = []
    %s
  }
  pool "red" {
    service  = "red"
    listen   = "127.0.0.1:22122"
    redis    = true
    settings = { redis_auth = "secret" }
  }
}
target "twemproxy" "other" {
  file {
    dest  = "other.yml"
    check = []
  }
  pool "red" {
    service = "red"
    listen  = "127.0.0.1:22123"
  }
}
`

func TestPasswordIsNotAddedToAReadableFile(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		mode              fs.FileMode // of the existing file; 0 for none
		existing, setting string
		refused           bool
	}{
		"new file":             {refused: true},
		"readable file":        {mode: 0o644, refused: true},
		"changed password":     {mode: 0o644, existing: "old"},
		"existing password":    {mode: 0o644, existing: "'secret'"},
		"private file":         {mode: 0o640},
		"mode of the recipe":   {mode: 0o644, setting: `mode = "0640"`},
		"readable by its mode": {setting: `mode = "0644"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			if c.mode != 0 {
				path := lbtest.Write(t, dir, "private.yml", "# gossip-lbsync\nred:\n  redis_auth: "+c.existing+"\n")
				if err := os.Chmod(path, c.mode); err != nil {
					t.Fatal(err)
				}
			}
			has := func(file, text string) bool {
				data, _ := os.ReadFile(filepath.Join(dir, file)) // not there before the first pass
				return strings.Contains(string(data), text)
			}

			src := newSource()
			_, loop := runLoop(t, src, dir, fmt.Sprintf(twoRings, c.setting))
			src.members(ring(nil)...)
			refusal := func(p api.BalancerProblem) bool {
				return p.Code == "balancer-file-unwritable" && p.Target == "twemproxy/private"
			}
			lbtest.Eventually(t, func() error {
				problems := loop.Problems()
				decided := has("private.yml", "6384") || slices.ContainsFunc(problems, refusal)
				if !decided || !has("other.yml", "6384") {
					return fmt.Errorf("the targets have not synced: %+v", problems)
				}
				return nil
			})

			problems := fmt.Sprint(loop.Problems())
			if has("private.yml", "secret") == c.refused || strings.Contains(problems, "secret") {
				t.Errorf("want refused: %t; the problems are %s", c.refused, problems)
			}
		})
	}
}
