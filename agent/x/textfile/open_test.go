package textfile_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/x/textfile"
)

// token has the form of the results of crypto/rand.Text.
const token = "AZ234567BCDEFGHIJKLMNOPQRS"

func TestErrorHidesASecretInPlaceOfAPath(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("ab2", 20)
	for name, secret := range map[string]bool{
		token:                             true,
		token + "\n":                      true,
		"gossip1-" + long:                 true,
		"gossip-deploy-key-1:web:" + long: true,
		"-----BEGIN EC PRIVATE KEY-----\n" + long:      true,
		"T9jncgl9mbLus+baTTa7q7nPSUrXwbDi2dhbtqir37s=": true,
		"0a1b2c3d-0a1b-0a1b-0a1b-0a1b2c3d4e5f":         true,

		"shop.token":             false,
		"shop.deploy-key":        false,
		"gossip1-invitation.txt": false,
		"TOKEN":                  false,
	} {
		for _, path := range []string{name, filepath.Join(t.TempDir(), name)} {
			_, err := textfile.ReadFile(path)
			if _, ok := errors.AsType[*fs.PathError](err); !ok || strings.Contains(err.Error(), name) == secret {
				t.Errorf("%q: got %v", path, err)
			}
		}
	}
}

func TestFileWithTheNameOfASecret(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), token)
	if _, err := textfile.ReadFile(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without the file: got %v", err)
	}
	if err := os.WriteFile(path, []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}
	if text, err := textfile.ReadFile(path); string(text) != "text" {
		t.Errorf("got %q, %v", text, err)
	}
}
