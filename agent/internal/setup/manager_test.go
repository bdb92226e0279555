package setup

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/system/osservice"
)

// testAgent is a real agent in this process, which stands for the process of a service.
type testAgent struct{ running *node.Agent }

func (a *testAgent) run(configDir string) error {
	cfg, _, err := config.LoadOrigins(configDir)
	if err != nil {
		return err
	}
	started, err := node.New(cfg, node.Options{})
	if err != nil {
		return err
	}
	if err := started.Start(context.Background()); err != nil {
		return err
	}
	a.running = started
	return nil
}

func (a *testAgent) end() {
	if a.running != nil {
		_ = a.running.Stop(context.Background())
		a.running = nil
	}
}

func put(t *testing.T, path, text string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o755))
	check(t, os.WriteFile(path, []byte(text), 0o644))
}

// serviceOptions gives the agent of an installer free ports, and returns the options of -service.
func serviceOptions(t *testing.T, m installer) Options {
	t.Helper()
	bind, err := loopback.FreeAddr("127.0.0.1")
	check(t, err)
	rpc, err := loopback.FreeAddr("127.0.0.1")
	check(t, err)

	settings := fmt.Sprintf("bind = %q\nrpc_addr = %q\ndns_addr = \"\"\nhttp_addr = \"\"\n", bind, rpc)
	put(t, filepath.Join(m.paths().ConfigDir, "ports.hcl"), settings)
	return Options{Service: true, installer: m}
}

// listing is tree for a directory with large files.
func listing(t *testing.T, dir string) (text string) {
	t.Helper()
	check(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		data, _ := os.ReadFile(path)
		text += fmt.Sprintf("%s %v %x\n", path, info.Mode(), crc32.ChecksumIEEE(data))
		return err
	}))
	return text
}

// fakeInstaller records its steps, and fails one of them.
type fakeInstaller struct {
	testAgent
	root    string
	service service
	steps   []string
	failing string
}

func newFakeInstaller(t *testing.T) (*fakeInstaller, Options) {
	t.Helper()
	f := &fakeInstaller{root: t.TempDir(), service: service{missing: true}}
	t.Cleanup(f.end)
	return f, serviceOptions(t, f)
}

func (f *fakeInstaller) step(name string, do func() error) error {
	f.steps = append(f.steps, name)
	if name == f.failing {
		return errors.New(name + " fails")
	}
	return do()
}

func (f *fakeInstaller) become(next service, log *undoLog) error {
	old := f.service
	f.service = next
	*log = append(*log, func() error {
		f.service = old
		return nil
	})
	return nil
}

func (f *fakeInstaller) paths() osservice.Paths {
	return osservice.WindowsPaths(filepath.Join(f.root, "Program Files"))
}

func (f *fakeInstaller) state(context.Context) (service, error) {
	s := f.service
	s.active = f.running != nil
	return s, nil
}

func (f *fakeInstaller) checkRights() error { return f.step("rights", func() error { return nil }) }

func (f *fakeInstaller) makeDirs(log *undoLog) error {
	return f.step("dirs", func() error { return log.makeDir(f.paths().DataDir, owner{}, f.paths().DataDir) })
}

func (f *fakeInstaller) putProgram(data []byte, log *undoLog) error {
	return f.step("program", func() error { return log.change(file{path: f.paths().Program, data: data[:100]}, owner{}, "") })
}

func (f *fakeInstaller) register(log *undoLog) error {
	return f.step("register", func() error { return f.become(service{}, log) })
}

func (f *fakeInstaller) enable(_ context.Context, log *undoLog) error {
	return f.step("enable", func() error { return f.become(service{enabled: true}, log) })
}

func (f *fakeInstaller) start(context.Context) error {
	if f.failing == "agent" {
		return nil // the process starts, and ends at once
	}
	return f.step("start", func() error { return f.run(f.paths().ConfigDir) })
}

func (f *fakeInstaller) stop(context.Context) error {
	if f.running != nil {
		f.steps = append(f.steps, "stop")
		f.end()
	}
	return nil
}

func (*fakeInstaller) startError(_ context.Context, _ time.Time, cause error) error { return cause }
func (*fakeInstaller) logHint() string                                              { return "the log" }
func (*fakeInstaller) firewallHint() string                                         { return "" }
func (*fakeInstaller) resolverHint(string, netip.AddrPort) string                   { return "" }
func (*fakeInstaller) manual() string                                               { return "the manual" }

func TestInstalledServiceOnlyLetsUsersDiscover(t *testing.T) {
	t.Parallel()
	for _, earlierRun := range []bool{false, true} {
		f, opts := newFakeInstaller(t)
		if earlierRun { // -no-start writes no default_level on these systems
			put(t, filepath.Join(f.paths().ConfigDir, settingsFile), "cluster_tokens = true\n")
		}
		result, err := Init(t.Context(), "prod", opts)
		check(t, err)
		if got := strings.Join(f.steps, " "); got != "rights dirs program register start enable" || result.Members != 1 {
			t.Errorf("%d members after the steps %s", result.Members, got)
		}

		err = withAgent(t.Context(), client.Config{Addr: result.Agent.Addr}, func(ctx context.Context, cl *client.Client) error {
			_, err := cl.Members(ctx)
			check(t, err)
			if _, _, err := cl.KVGet(ctx, "app/password"); !errors.Is(err, client.ErrAuth) {
				t.Errorf("earlier run %t: reading a value without a token returns %v", earlierRun, err)
			}
			return cl.Leave(ctx)
		})
		if !errors.Is(err, client.ErrAuth) {
			t.Errorf("earlier run %t: a leave without a token returns %v", earlierRun, err)
		}
	}
}

func TestRepeatedInstallation(t *testing.T) {
	t.Parallel()
	f, opts := newFakeInstaller(t)
	_, err := Init(t.Context(), "prod", opts)
	check(t, err)

	for _, tt := range []struct {
		name   string
		before func()
		steps  string
	}{
		{"unchanged", func() {}, "rights"},
		{"upgraded", func() { put(t, f.paths().Program, "a newer program") }, "rights"},
		{"stopped", f.end, "rights start"},
		{"killed before its last step", func() { f.service.enabled = false }, "rights register enable"},
		{"program deleted", func() { check(t, os.Remove(f.paths().Program)) }, "rights stop program start"},
		{"a new option", func() { opts.Advertise = "127.0.0.1" }, "rights stop start"},
	} {
		f.steps = nil
		tt.before()
		result, err := Init(t.Context(), "prod", opts)
		if got := strings.Join(f.steps, " "); err != nil || got != tt.steps || result.Changed != (got != "rights") {
			t.Fatalf("%s: steps %q, changed %t, error %v", tt.name, got, result.Changed, err)
		}
	}
}

func TestFailedInstallationLeavesNothing(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		failing, setting    string
		options             func(*Options)
		foreign, otherAgent bool
		want                string
	}{
		"no administrator": {failing: "rights", want: "rights fails"},
		"dirs":             {failing: "dirs", want: "dirs fails"},
		"program":          {failing: "program", want: "program fails"},
		"register":         {failing: "register", want: "register fails"},
		"start":            {failing: "start", want: "start fails"},
		"enable":           {failing: "enable", want: "enable fails"},
		"agent ends":       {failing: "agent", options: func(o *Options) { o.NoWait = true }, want: "has ended"},
		"foreign service":  {foreign: true, want: "-service has not created"},
		"other agent":      {otherAgent: true, want: "not the service"},
		"-dns":             {options: func(o *Options) { o.DNS = true }, want: "without -dns"},
		"-config-dir":      {options: func(o *Options) { o.ConfigDir = "other" }, want: "leave out -config-dir"},
		"-data-dir":        {options: func(o *Options) { o.DataDir = "other" }, want: "leave out -data-dir"},
		"data_dir":         {setting: `data_dir = "other"`, want: "with data_dir"},
		"keyring_file":     {setting: `keyring_file = "other"`, want: "with keyring_file"},
		"invitation_file":  {setting: `invitation_file = "other"`, want: "with invitation_file"},
	} {
		t.Run(name, func(t *testing.T) {
			f, opts := newFakeInstaller(t)
			f.failing = tt.failing
			f.service = service{missing: !tt.foreign, foreign: tt.foreign}
			put(t, filepath.Join(f.paths().ConfigDir, "own.hcl"), tt.setting)
			if tt.options != nil {
				tt.options(&opts)
			}
			if tt.otherAgent {
				var other testAgent
				check(t, other.run(f.paths().ConfigDir))
				defer other.end()
			}
			filesBefore := listing(t, f.root)
			serviceBefore := f.service

			_, err := Init(t.Context(), "prod", opts)
			if text := fmt.Sprint(err); !strings.Contains(text, tt.want) || !strings.HasSuffix(text, "Nothing was changed") {
				t.Errorf("the error is %v", err)
			}
			if state, _ := f.state(t.Context()); state != serviceBefore || listing(t, f.root) != filesBefore {
				t.Errorf("the service is %+v, with the files:\n%s", state, listing(t, f.root))
			}
		})
	}
}
