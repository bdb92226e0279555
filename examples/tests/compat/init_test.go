package compat

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// What the init commands write by default must open in the previous release. So init may write a new
// setting by default only one release after the programs have learned it. The one exception has a
// step in docs/upgrade.md, which prepareRollback takes.
// TestStoredInstaller requires the same of the units of 'service init'.

// prepareRollback replaces the level discover, which only the tree knows, before another build starts.
func (h *host) prepareRollback(b *build) {
	h.t.Helper()
	if b == tree || h.configDir == "" {
		return
	}
	path := filepath.Join(h.configDir, "00-cluster.hcl")
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	must(h.t, err)
	if changed := strings.Replace(string(text), `default_level = "discover"`, `default_level = "read"`, 1); changed != string(text) {
		must(h.t, os.WriteFile(path, []byte(changed), 0o600))
	}
}

// An upgraded host keeps the settings of its first init, and so the rights of its users.
func TestUpgradeKeepsSettingsOfInit(t *testing.T) {
	t.Parallel()
	h := found(t, "n1", "prod", previous)
	before := read(t, h.configDir, "00-cluster.hcl")
	h.start(tree)
	h.awaitReady()
	h.setUp(tree, "init", "-format=json", "prod").ok(t, `"changed": false`)
	same(t, "the settings", before, read(t, h.configDir, "00-cluster.hcl"))
}

// TestInitOpensInPreviousRelease rolls back hosts that the tree has set up.
func TestInitOpensInPreviousRelease(t *testing.T) {
	t.Parallel()
	first := found(t, "n1", "prod", tree)
	second := first.invite("n2", tree)
	services := map[string]string{"port": "", "path": "-check=/healthz", "name": "-check=https://web.test/healthz"}
	for _, h := range []*host{first, second} {
		const command = "service init -no-start -config-dir=agent.d -unit-dir=units -format=json -port=19004 "
		for name, options := range services {
			h.cli(strings.Fields(command+options+" "+name)...).ok(t, `"changed": true`)
		}
		h.prepareRollback(previous)
		h.client(previous, "agent", "-check", "-config-dir", h.configDir).ok(t)
		h.start(previous)
		h.awaitReady()
		for name, options := range services {
			first.await("resolve -short "+name+".service", h.ip)
			h.cli(strings.Fields(command+options+" "+name)...).ok(t, `"changed": false`)
		}
	}
	first.setUp(previous, "init", "-format=json", "prod").ok(t, `"changed": false`)
	second.setUp(previous, "join", "-format=json", "@agent.d/invitation").ok(t, `"changed": false`)
}

// TestStoredLbsyncInit runs one build on the files that init of the other has written.
func TestStoredLbsyncInit(t *testing.T) {
	storedSince(t, "0.4.0", func(t *testing.T, writer, reader *build) {
		for _, kind := range balancerKinds {
			parallel(t, kind, func(t *testing.T) {
				f := newFront(t, kind, writer)
				f.init(writer, "").ok(t)
				f.takeOver(reader, "")
				if reader == previous && kind == "nginx" { // it takes the new lines for edits
					before := f.frontends()
					if got := f.init(reader, "-host=web.test"); !strings.Contains(got.stderr, "that line was edited") {
						t.Errorf("got %v", got)
					}
					same(t, "the site", before, f.frontends())
					return
				}
				f.init(reader, "-host=web.test").ok(t)
				f.await(surface{"application X-Forwarded-For": clientIP, "application X-Forwarded-Proto": "http", "application X-Real-Ip": ""})
			})
		}
	})
}

// TestStoredLbsyncInitRemove requires that the tree recognises each line that a release has written.
// The previous release may leave what it takes for edits, and the global limits for gRPC.
func TestStoredLbsyncInitRemove(t *testing.T) {
	storedSince(t, "0.5.0", func(t *testing.T, writer, reader *build) {
		for options, since := range map[string]string{
			"": "0.5.0",
			"-host=web.test -trusted-proxy=" + proxyIP: "0.6.0",
			"-mode=tcp":  "0.6.0",
			"-mode=grpc": "0.10.0",
		} {
			if !writer.since(since) {
				continue
			}
			for _, kind := range kindsFor(options) {
				parallel(t, kind+options, func(t *testing.T) {
					f := newFront(t, kind, writer)
					before := f.frontends()
					f.init(writer, options).ok(t)
					stop := f.takeOver(reader, options)
					stop()
					out := f.init(reader, "-remove").ok(t)
					switch {
					case reader == previous && strings.Contains(out, "edited lines"):
						f.await(surface{"status": "200"})
						return
					case reader == previous && options == "-mode=grpc":
						if text := f.frontends(); strings.Contains(text, "default_backend web") {
							t.Errorf("the frontend remains:\n%s", text)
						}
						return
					}
					same(t, "the configuration", before, f.frontends())
					if text := read(t, f.dir, "lbsync.hcl"); strings.Contains(text, "target ") {
						t.Errorf("the target remains:\n%s", text)
					}
				})
			}
		}
	})
}

// takeOver starts the agent and the daemon of a build. It then repeats init, as tools do that
// configure hosts. That changes only what docs/upgrade.md repairs in this way.
func (f front) takeOver(b *build, options string) (stop func()) {
	before := f.frontends() + read(f.t, f.dir, "lbsync.hcl")
	changeAll(b, f.hosts...)
	f.cli(b, "check -live").ok(f.t)
	stop = f.start(b)
	f.init(b, options).ok(f.t)
	f.await(surface{"status": "200"})
	if repairs := b == tree && (options == "" || options == "-mode=grpc"); repairs {
		f.init(b, options).ok(f.t, "Nothing to change")
	} else {
		same(f.t, "the configuration", before, f.frontends()+read(f.t, f.dir, "lbsync.hcl"))
	}
	return stop
}

// frontends returns the main file of HAProxy, and the sites of nginx.
func (f front) frontends() string {
	sites, err := filepath.Glob(f.dir + "/conf.d/zz-*.conf")
	must(f.t, err)
	text := read(f.t, f.dir, "haproxy.cfg")
	for _, path := range sites {
		text += read(f.t, path)
	}
	return text
}
