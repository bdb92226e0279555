package compat

import (
	"path/filepath"
	"strings"
	"testing"
)

// What the init commands write by default must open in the previous release. So init may write a new
// setting by default only one release after the programs have learned it. storedInstaller requires the
// same of the units of 'service init'.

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

// storedLbsyncInit runs one build on the files that init of the other has written.
func storedLbsyncInit(t *testing.T, writer, reader *build) {
	for _, kind := range balancerKinds {
		parallel(t, kind, func(t *testing.T) {
			f := writtenFront(t, writer, kind, "").front
			f.takeOver(writer, reader, "")
			f.init(reader, "-host=web.test").ok(t)
			f.await(surface{"application X-Forwarded-For": clientIP, "application X-Forwarded-Proto": "http", "application X-Real-Ip": ""})
		})
	}
}

// storedLbsyncInitRemove requires that one build recognises each line that the other has written.
func storedLbsyncInitRemove(t *testing.T, writer, reader *build) {
	for _, c := range []struct{ name, options, since string }{
		{"port", "", "0.5.0"},
		{"name", "-host=web.test -trusted-proxy=" + proxyIP, "0.6.0"},
		{"tcp", "-mode=tcp", "0.6.0"},
		{"grpc", "-mode=grpc", "0.10.0"},
	} {
		if !writer.since(c.since) {
			continue
		}
		for _, kind := range kindsFor(c.options) {
			parallel(t, c.name+","+kind, func(t *testing.T) {
				l := writtenFront(t, writer, kind, c.options)
				f := l.front
				stop := f.takeOver(writer, reader, c.options)
				stop()
				f.init(reader, "-remove").ok(t)
				same(t, "the configuration", noted[string](t, l, "blank"), f.frontends())
				if text := read(t, f.dir, "lbsync.hcl"); strings.Contains(text, "target ") {
					t.Errorf("the target remains:\n%s", text)
				}
			})
		}
	}
}

// writtenFront returns a front after its init. The note "blank" has its frontends from before.
func writtenFront(t *testing.T, writer *build, kind, options string) leftover {
	return written(t, writer, func() leftover {
		f := newFront(t, kind, writer)
		blank := f.frontends()
		f.init(writer, options).ok(t)
		return leftover{front: f, notes: object{"blank": blank}}
	})
}

// takeOver starts the agent and the daemon of a build. It then repeats init, as tools do that
// configure hosts. That changes only what the manual repairs in this way, in files from before 0.11.0.
func (f front) takeOver(writer, b *build, options string) (stop func()) {
	before := f.frontends() + read(f.t, f.dir, "lbsync.hcl")
	changeAll(b, f.hosts...)
	f.cli(b, "check -live").ok(f.t)
	stop = f.start(b)
	f.init(b, options).ok(f.t)
	f.await(surface{"status": "200"})
	records, _ := filepath.Glob(f.dir + "/conf.d/.lbsync.*.init")
	if b == tree && writer.since("0.5.0") && len(records) != 1 { // a site of 0.4.0 counts as the user's
		f.t.Errorf("a repeated init leaves the records %q", records)
	}
	if repairs := !writer.since("0.11.0") && (options == "" || options == "-mode=grpc"); repairs {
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
