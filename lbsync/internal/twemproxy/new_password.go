package twemproxy

import (
	"fmt"
	"os"
	"runtime"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/gossip/gossip/lbsync/internal/adapter"
)

var _ adapter.SecretKeeper = (*Adapter)(nil)

// CheckSecrets refuses to add a password to a file that all users can read. A password that the file
// already has passes, so that its ring stays current. So does any configured mode: nutcracker in a
// container may need 0644 in a private folder.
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
	for _, password := range passwords(rendered[0]) {
		if !slices.Contains(disclosed, password) {
			return fmt.Errorf(`all users of this host could read redis_auth in %s; `+
				`set mode = "0640" and group = "nutcracker" in the file block`, f.Dest)
		}
	}
	return nil
}

// passwords returns the values of redis_auth in a file.
func passwords(text []byte) (list []string) {
	var pools map[string]struct {
		Password string `yaml:"redis_auth"`
	}
	_ = yaml.Unmarshal(text, &pools) // Check refuses an invalid file
	for _, p := range pools {
		if p.Password != "" {
			list = append(list, p.Password)
		}
	}
	return list
}
