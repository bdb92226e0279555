package twemproxy

import (
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/gossip/gossip/lbsync/internal/adapter"
)

var _ adapter.SecretKeeper = (*Adapter)(nil)

// CheckSecrets refuses to add a password to a file that all users can read. A pool that has one there
// passes, also with a new password: Redis has already changed it, so all requests would fail. Exposed
// reports that file. Any configured mode passes too: nutcracker in a container may need 0644 in a
// private folder.
func (a *Adapter) CheckSecrets(files, rendered [][]byte) error {
	f := a.cfg.Files[0]
	if runtime.GOOS == "windows" || f.Mode != 0 {
		return nil
	}
	// The new file gets the mode of the old one, or 0644.
	if info, err := os.Stat(f.Dest); err == nil && info.Mode()&0o004 == 0 {
		return nil
	}

	disclosed := passwords(files[0])
	values := slices.Collect(maps.Values(disclosed))
	for pool, password := range passwords(rendered[0]) {
		if disclosed[pool] == "" && !slices.Contains(values, password) {
			return fmt.Errorf(`all users of this host could read redis_auth in %s; `+
				`set mode = "0640" and group = "nutcracker" in the file block`, f.Dest)
		}
	}
	return nil
}

// passwords returns the values of redis_auth in a file, by pool.
func passwords(text []byte) map[string]string {
	var pools map[string]struct {
		Password string `yaml:"redis_auth"`
	}
	_ = yaml.Unmarshal(text, &pools) // Check refuses an invalid file
	found := map[string]string{}
	for name, p := range pools {
		if p.Password != "" {
			found[name] = p.Password
		}
	}
	return found
}
