//go:build !windows

package setup

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/system/osservice"
)

// mockMac has a mock of launchctl. As on a Mac, "bootstrap" and "bootout" take effect only later,
// and a job that is loaded or disabled cannot be loaded.
type mockMac struct {
	testAgent
	launchd *launchd
	root    string

	loaded, disabled bool
	exitStatus       int
	pending          func()   // happens after the next "list"
	args             []string // of the job
	verbs            []string // all but "list"
}

func newMockMac(t *testing.T) (*mockMac, Options) {
	t.Helper()
	l := newLaunchd()
	m := &mockMac{launchd: l, root: filepath.Join(t.TempDir(), "R&D disk")}
	for _, path := range []*string{&l.plist, &l.places.Program, &l.places.ConfigDir, &l.places.DataDir} {
		*path = filepath.Join(m.root, *path)
	}
	l.launchctl = m.launchctl
	l.isRoot = true
	if os.Geteuid() != 0 {
		l.user = owner{uid: os.Geteuid(), gid: os.Getegid(), known: true}
	}
	t.Cleanup(m.end)
	return m, serviceOptions(t, l)
}

func (m *mockMac) launchctl(_ context.Context, args ...string) (string, error) {
	switch {
	case slices.Equal(args, []string{"list"}):
		return m.list(), nil
	case slices.Equal(args, []string{"enable", "system/gossip"}):
		m.disabled = false
	case slices.Equal(args, []string{"bootout", "system/gossip"}) && m.loaded:
		m.pending = func() {
			m.end()
			m.loaded = false
		}
	case slices.Equal(args, []string{"bootstrap", "system", m.launchd.plist}) && !m.loaded && !m.disabled:
		if err := m.load(); err != nil {
			return "", err
		}
	default:
		return "", fmt.Errorf("launchctl %q: Input/output error", args)
	}
	m.verbs = append(m.verbs, args[0])
	return "", nil
}

func (m *mockMac) list() string {
	text := "PID\tStatus\tLabel\n77\t0\tcom.example.gossip\n"
	if m.running != nil {
		text += "501\t0\tgossip\n"
	} else if m.loaded {
		text += fmt.Sprintf("-\t%d\tgossip\n", m.exitStatus)
	}

	if m.pending != nil {
		m.pending()
		m.pending = nil
	}
	return text
}

func (m *mockMac) load() error {
	var plist struct {
		Args []string `xml:"dict>array>string"`
	}
	text, readErr := os.ReadFile(m.launchd.plist)
	if err := errors.Join(readErr, xml.Unmarshal(text, &plist)); err != nil {
		return err
	}

	m.args = plist.Args
	m.loaded = true
	m.exitStatus = 0
	m.pending = func() {
		if err := m.run(strings.TrimPrefix(m.args[2], "-config-dir=")); err != nil {
			m.exitStatus = 1
			_ = os.WriteFile(m.launchd.logFile(), fmt.Appendf(nil, "==> Starting gossip agent...\n==> %v\n", err), 0o600)
		}
	}
	return nil
}

// expect runs 'init -service', and compares the calls of launchctl that change something.
func (m *mockMac) expect(t *testing.T, opts Options, verbs string) {
	t.Helper()
	m.verbs = nil
	result, err := Init(t.Context(), "prod", opts)
	if got := strings.Join(m.verbs, " "); err != nil || got != verbs || result.Members != 1 {
		t.Fatalf("launchctl got %q, want %q; %d members, error %v", got, verbs, result.Members, err)
	}
}

func TestLaunchd(t *testing.T) {
	t.Parallel()
	m, opts := newMockMac(t)
	l := m.launchd
	m.disabled = true
	m.expect(t, opts, "enable bootstrap")

	if want := []string{l.places.Program, "agent", "-config-dir=" + l.places.ConfigDir, osservice.Argument}; !slices.Equal(m.args, want) {
		t.Errorf("the job runs %q", m.args)
	}
	for _, want := range []struct {
		path string
		mode fs.FileMode
		uid  int
	}{
		{l.plist, 0o644, os.Geteuid()},
		{l.places.Program, 0o755, os.Geteuid()},
		{l.places.ConfigDir + "/" + settingsFile, 0o644, os.Geteuid()},
		{l.places.ConfigDir + "/invitation", 0o600, l.user.uid},
		{l.places.DataDir, 0o700, l.user.uid},
		{l.places.DataDir + "/keyring", 0o600, l.user.uid},
	} {
		info, err := os.Stat(want.path)
		check(t, err)
		if info.Mode().Perm() != want.mode || ownerOf(info).uid != want.uid {
			t.Errorf("%s has the mode %v and the owner %d", want.path, info.Mode(), ownerOf(info).uid)
		}
	}

	// The manual lets an administrator change the user.
	text, err := ReadOptional(l.plist)
	check(t, err)
	edited := strings.Replace(text, "<string>daemon</string>", "<string>root</string>", 1)
	put(t, l.plist, edited)
	m.expect(t, opts, "")

	m.end() // as after 'gossip leave', the job stays loaded
	m.expect(t, opts, "bootout enable bootstrap")
	opts.Advertise = "127.0.0.1"
	m.expect(t, opts, "bootout enable bootstrap")
	if edited == text || !hasContent(l.plist, []byte(edited)) {
		t.Error("the job lacks the change of its user")
	}
}

func TestLaunchdFailureLeavesNothing(t *testing.T) {
	t.Parallel()
	shipped, err := os.ReadFile("../../packaging/gossip.plist")
	check(t, err)

	for _, tt := range []struct {
		name, want string
		before     func(*mockMac)
	}{
		{"a user", "use sudo", func(m *mockMac) { m.launchd.isRoot = false }},
		{"the job of the archive", "has not created", func(m *mockMac) { put(t, m.launchd.plist, string(shipped)) }},
		{"a job from another file", "has not created", func(m *mockMac) { m.loaded = true }},
		{"data of another user", "chown -R daemon", func(m *mockMac) {
			check(t, os.MkdirAll(m.launchd.places.DataDir, 0o755))
			m.launchd.user.uid++
		}},
		{"an open program directory", "a user can change", func(m *mockMac) {
			put(t, m.launchd.places.Program, "an older program")
			check(t, os.Chmod(filepath.Dir(m.launchd.places.Program), 0o775))
		}},
		{"settings of a user", "a user can change", func(m *mockMac) {
			path := m.launchd.places.ConfigDir + "/ports.hcl"
			if os.Geteuid() == 0 {
				check(t, os.Chown(path, 501, 20))
			} else {
				check(t, os.Chmod(path, 0o666))
			}
		}},
		{"the agent fails", "missing-tokens", func(m *mockMac) {
			put(t, m.launchd.places.Program, "an older program")
			put(t, m.launchd.places.ConfigDir+"/own.hcl", `tokens_file = "missing-tokens"`)
		}},
	} {
		m, opts := newMockMac(t)
		tt.before(m)
		filesBefore := listing(t, m.root)
		loadedBefore := m.loaded

		_, err := Init(t.Context(), "prod", opts)
		if !strings.Contains(fmt.Sprint(err), tt.want) || m.loaded != loadedBefore || listing(t, m.root) != filesBefore {
			t.Errorf("%s: error %v, loaded %t, files:\n%s", tt.name, err, m.loaded, listing(t, m.root))
		}
	}
}
