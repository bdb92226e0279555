//go:build !windows

package setup

import (
	"html"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestLaunchdServiceOfVersion8 repeats the command on the job and the settings that version 0.8.0
// has written. An upgrade replaces only the program, so these files and their paths must stay valid.
// The invitation, the keyring and the data are as on Linux, where examples/tests/compat covers them.
func TestLaunchdServiceOfVersion8(t *testing.T) {
	t.Parallel()
	m, opts := newMockMac(t)
	m.expect(t, opts, "enable bootstrap")
	m.end()

	// The mock has its files below a root.
	files := map[string]string{}
	for path, root := range map[string]string{
		"/Library/LaunchDaemons/gossip.plist": html.EscapeString(m.root),
		"/etc/gossip/agent.d/00-cluster.hcl":  m.root,
	} {
		text, err := os.ReadFile(filepath.Join("testdata", "macos-0.8.0", filepath.Base(path)))
		check(t, err)
		move := strings.NewReplacer("/usr/local/bin/", root+"/usr/local/bin/", "/etc/", root+"/etc/", "/var/", root+"/var/")
		files[m.root+path] = move.Replace(string(text))

		check(t, os.Remove(m.root+path)) // fails if this version has another path
		put(t, m.root+path, files[m.root+path])
	}

	m.expect(t, opts, "bootout enable bootstrap")
	m.expect(t, opts, "")
	for path, text := range files {
		if !hasContent(path, []byte(text)) {
			t.Errorf("the command has changed %s", path)
		}
	}
	if want := append([]string{m.launchd.places.Program}, m.launchd.places.Args()...); !slices.Equal(m.args, want) {
		t.Errorf("the job runs %q, but this version expects %q", m.args, want)
	}
}
