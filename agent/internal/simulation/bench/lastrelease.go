//go:build linux

package bench

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// lastRelease is the column of the last release of gossip.
const lastRelease = "last release"

// besideLastRelease returns a test that runs measure twice: as usual, and then with the programs of
// the last release and without peers. measure must take all its programs from settings.gossip.
func besideLastRelease(measure func(*bench) error) func(*bench) error {
	return func(b *bench) error {
		if err := measure(b); err != nil {
			return err
		}
		build := exec.CommandContext(b.ctx, ".ci/earlier")
		build.Stderr = os.Stderr
		dir, err := build.Output()
		if err != nil {
			return fmt.Errorf("build of the %s: %w", lastRelease, err)
		}

		results, set := b.table, b.set
		defer func() { b.table, b.set = results, set }()
		b.table = &table{}
		b.set.gossip = filepath.Join(strings.TrimSpace(string(dir)), "bin", "gossip")
		b.set.peers = false
		if err := measure(b); err != nil {
			return fmt.Errorf("%s: %w", lastRelease, err)
		}

		for _, r := range b.rows {
			results.put(lastRelease, r.what, r.unit, r.target, b.values[cell{r.what, gossip}]...)
		}
		return nil
	}
}
