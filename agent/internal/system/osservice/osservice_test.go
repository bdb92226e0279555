package osservice

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// The service manager keeps the name and the command line that version 0.8.0 has registered, and an
// upgrade replaces only the program. So these values never change.
func TestServiceOfVersion8(t *testing.T) {
	t.Parallel()
	if Name != "gossip" {
		t.Errorf("the name is %q", Name)
	}

	for _, tt := range []struct {
		paths Paths
		want  []string // the data directory, and the command line
	}{
		{MacOSPaths(), []string{
			"/var/db/gossip",
			"/usr/local/bin/gossip", "agent", "-config-dir=/etc/gossip/agent.d", "as-service",
		}},
		{WindowsPaths("C:/Program Files"), []string{
			"C:/Program Files/gossip/data",
			"C:/Program Files/gossip/gossip.exe", "agent", "-config-dir=C:/Program Files/gossip/agent.d", "as-service",
		}},
	} {
		var got []string
		for _, text := range append([]string{tt.paths.DataDir, tt.paths.Program}, tt.paths.Args()...) {
			got = append(got, filepath.ToSlash(text))
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}

// A command reads the token of a service that may have another version. So the names and the content
// of these files stay those of version 0.8.0.
func TestTokenFilesOfVersion8(t *testing.T) {
	t.Parallel()
	for addr, name := range map[string]string{
		"127.0.0.1:7373": "local-token-7f000001-7373",
		"[::1]:7000":     "local-token-00000000000000000000000000000001-7000",
	} {
		paths := Paths{DataDir: t.TempDir()}
		if err := paths.SaveToken("secret", addr); err != nil {
			t.Fatal(err)
		}

		for _, name := range []string{"local-token", name} {
			text, err := os.ReadFile(filepath.Join(paths.DataDir, name))
			if string(text) != "secret\n" {
				t.Errorf("%s has %q, %v", name, text, err)
			}
		}
		if got := paths.Token(addr); got != "secret" {
			t.Errorf("the token for %s is %q", addr, got)
		}
	}
}
