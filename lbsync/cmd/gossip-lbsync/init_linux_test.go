package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/setup"
)

// initSite is an agent with some services, and the files of a load balancer.
type initSite struct {
	*testing.T
	etc, run, config string
	old              string // address of an existing frontend
	agent            *agent.Agent
}

func newInitSite(t *testing.T) initSite {
	t.Helper()
	dir := t.TempDir()
	s := initSite{T: t, etc: filepath.Join(dir, "etc"), run: dir, old: lbtest.FreeAddr(t, "127.0.0.1")}
	if err := os.MkdirAll(filepath.Join(s.etc, "conf.d"), 0o755); err != nil {
		t.Fatal(err)
	}
	broken := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	t.Cleanup(broken.Close)
	port := func(addr string) string { _, port, _ := net.SplitHostPort(addr); return port }
	tags := map[string]string{"svc:web": web(t, "web"), "svc:api": web(t, "api"),
		"svc:broken": port(broken.Listener.Addr().String()), "svc:closed": port(lbtest.FreeAddr(t, "127.0.0.1"))}
	a := agenttest.Start(t, "init-1", nil)
	s.agent = a
	if err := agenttest.Client(t, a).UpdateTags(t.Context(), tags, nil); err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("state_dir = %q\nsource \"gossip\" {\n  address = %q\n  settle = \"100ms\"\n}\n", filepath.Join(dir, "state"), a.RPCAddr())
	for tag := range tags {
		text += fmt.Sprintf("service %q {\n  endpoint { allow_loopback = true }\n}\n", strings.TrimPrefix(tag, "svc:"))
	}
	s.config = lbtest.Write(t, s.etc, "lbsync.hcl", text)
	return s
}

func (s initSite) path(name string) string { return filepath.Join(s.run, name) }

// init runs the command for the load balancer that runs with the PID file.
func (s initSite) init(kind, service, listen string, more ...string) result {
	return command(s.Context(), append([]string{"init", kind, "-service", service, "-listen", listen, "-config", s.config, "-pid-file", s.path("pid")}, more...)...)
}

// files returns the mode and content of all configuration files.
func (s initSite) files() map[string]string {
	all := map[string]string{}
	err := filepath.WalkDir(s.etc, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || strings.HasSuffix(path, ".lock") {
			return err
		}
		info, statErr := d.Info()
		data, err := os.ReadFile(path)
		if err = errors.Join(err, statErr); err == nil {
			all[path] = info.Mode().String() + string(data)
		}
		return err
	})
	if err != nil {
		s.Fatal(err)
	}
	return all
}

// unchanged checks that a step prints the text, and leaves all files as they were.
func (s initSite) unchanged(code int, want string, step func() result) {
	s.Helper()
	before := s.files()
	if r := step(); r.code != code || !strings.Contains(r.stdout+r.stderr, want) {
		s.Errorf("got %+v, want %d and %q", r, code, want)
	}
	if after := s.files(); !maps.Equal(before, after) {
		s.Fatalf("the files were\n%q\nand are\n%q", before, after)
	}
}

// serves checks, without waiting, that a run has succeeded and the service answers.
func (s initSite) serves(r result, service, addr string) {
	s.Helper()
	if got, err := (&lbtest.Balancer{Addr: addr}).Get(); r.code != exitOK || got != service || err != nil {
		s.Fatalf("%s answers %q, %v after %+v", addr, got, err, r)
	}
}

func (s initSite) awaitAnswer(addr string) {
	s.Helper()
	lbtest.Eventually(s.T, func() error {
		_, err := (&lbtest.Balancer{Addr: addr}).Get()
		return err
	})
}

// daemon runs gossip-lbsync until the end of the test.
func (s initSite) daemon() {
	ctx, stop := context.WithCancel(context.Background())
	var log output
	done := make(chan int)
	go func() { done <- execute(ctx, []string{"run", "-config", s.config}, &log, &log) }()
	s.Cleanup(func() {
		stop()
		<-done
	})
	agenttest.Poll(s.T, "the first pass", func() bool { return strings.Contains(log.String(), `msg="in sync"`) }, log.String)
}

func (s initSite) haproxyMain(global string) string {
	return lbtest.Write(s.T, s.etc, "haproxy.cfg", fmt.Sprintf(`global
    %s
defaults
    mode http
    timeout connect 2s
    timeout client 10s
    timeout server 10s
    option idle-close-on-response
frontend old
    bind %s
    http-request return status 200 content-type text/plain string old
`, global, s.old))
}

// With a directory in its command line, as on RHEL, HAProxy loses no request.
func TestInitHAProxy(t *testing.T) {
	t.Parallel()
	program, s := lbtest.Program(t, "haproxy"), newInitSite(t)
	main, link := s.haproxyMain("zero-warning"), filepath.Join(s.etc, "link.cfg")
	if err := errors.Join(os.Chmod(main, 0o640), os.Symlink(main, link)); err != nil {
		t.Fatal(err)
	}
	lbtest.Start(t, program, "-W", "-S", s.path("master"), "-p", s.path("pid"), "-f", link, "-f", filepath.Join(s.etc, "conf.d"))
	s.awaitAnswer(s.old)
	other := lbtest.HAProxy(t)
	load := lbtest.StartLoad(t, s.old)
	first, second := lbtest.FreeAddr(t, "127.0.0.1"), lbtest.FreeAddr(t, "127.0.0.1")

	s.unchanged(exitOK, "+    default_backend web\n", func() result { return s.init("haproxy", "web", first, "-dry-run") })
	s.unchanged(exitError, "is in use", func() result { return s.init("haproxy", "web", other.Addr) })
	s.unchanged(exitError, "service wbe has no instance", func() result { return s.init("haproxy", "wbe", first) })
	s.unchanged(exitError, "can reach no instance", func() result { return s.init("haproxy", "closed", first) })
	bad := lbtest.Write(t, s.etc, "conf.d/bad.cfg", "mistake\n")
	s.unchanged(exitError, "all changes are undone", func() result { return s.init("haproxy", "web", first) })
	if err := os.Remove(bad); err != nil {
		t.Fatal(err)
	}

	before := s.files()
	s.serves(s.init("haproxy", "web", first), "web", first)
	after := s.files()
	copies, _ := filepath.Glob(link + ".*.bak")
	if len(copies) != 1 || after[copies[0]] != before[main] || !strings.HasPrefix(after[main], before[main]) || !strings.HasPrefix(after[link], "L") {
		t.Errorf("the files were\n%q\nand are\n%q", before, after)
	}
	s.unchanged(exitOK, "Nothing to change.", func() result { return s.init("haproxy", "web", first) })
	s.daemon()
	s.serves(s.init("haproxy", "api", second), "api", second)
	s.serves(result{}, "web", first)
	if err := load.Stop(); err != nil || load.OK.Load() == 0 {
		t.Errorf("%d of %d requests failed: %v", load.Failed.Load(), load.OK.Load(), err)
	}
}

// debian acts as systemd with Debian's unit for HAProxy, and without one for gossip-lbsync.
type debian struct {
	initSite
	process *lbtest.Process
	before  func(verb string) error
}

func (d *debian) systemctl(_ context.Context, args ...string) (string, error) {
	if err := d.before(args[0]); err != nil || args[len(args)-1] != "haproxy" {
		return "", err
	}
	argv := []string{"haproxy", "-W", "-f", filepath.Join(d.etc, "haproxy.cfg"), "-p", d.path("pid")}
	switch args[0] {
	case "show":
		return fmt.Sprintf("LoadState=loaded\nUnitFileState=disabled\nMainPID=%d\nExecStart={ argv[]=%s $EXTRAOPTS ; ignore_errors=no }\nEnvironmentFiles=%s (ignore_errors=yes)\n",
			d.process.Pid, strings.Join(argv, " "), filepath.Join(d.etc, "default")), nil
	case "restart":
		if d.process != nil {
			lbtest.Eventually(d.T, func() error { // a master that starts may miss a signal
				if d.process.Signal(syscall.SIGTERM) == nil {
					return errors.New("haproxy still runs")
				}
				return nil
			})
		}
		text, err := os.ReadFile(filepath.Join(d.etc, "default"))
		if err != nil {
			return "", err
		}
		options := strings.Split(string(text), `"`)
		argv = append([]string{"env", "LIMIT=100"}, argv...)
		d.process = lbtest.Start(d.T, append(argv, strings.Fields(options[len(options)-2])...)...)
		d.awaitAnswer(d.old)
	}
	return "", nil
}

func (d *debian) init(listen string, restart bool) result {
	var out output
	r := setup.Request{Kind: "haproxy", Service: "web", Listen: listen, Config: d.config, Restart: restart, Timeout: time.Minute}
	host := initHost(invocation{opt: options{timeout: time.Minute}, stdout: &out, stderr: io.Discard})
	host.Systemctl, host.RunDir = d.systemctl, d.run
	if err := r.Check(); err != nil {
		d.Fatal(err)
	}
	if err := setup.Run(d.Context(), r, host); err != nil {
		return result{exitError, out.String(), err.Error()}
	}
	return result{exitOK, out.String(), ""}
}

func TestInitRestartsHAProxy(t *testing.T) {
	t.Parallel()
	lbtest.Program(t, "haproxy")
	d := &debian{initSite: newInitSite(t), before: func(string) error { return nil }}
	d.haproxyMain("stats socket " + d.path("admin") + " level admin\n    maxconn \"$LIMIT\"")
	lbtest.Write(t, d.etc, "default", "LIMIT=100\n"+`EXTRAOPTS="-S `+d.path("master")+`"`)
	if _, err := d.systemctl(t.Context(), "restart", "haproxy"); err != nil {
		t.Fatal(err)
	}
	listen := lbtest.FreeAddr(t, "127.0.0.1")
	d.unchanged(exitError, "add -restart", func() result { return d.init(listen, false) })

	for _, step := range []string{"restart", "enable"} {
		d.before = func(verb string) error {
			if verb != step {
				return nil
			}
			step = ""
			return errors.New("refused")
		}
		d.unchanged(exitError, "all changes are undone", func() result { return d.init(listen, true) })
		d.serves(result{}, "old", d.old)
		if got, err := (&lbtest.Balancer{Addr: listen}).Get(); err == nil {
			t.Errorf("the new address still answers %q", got)
		}
	}

	// A run that ends before the restart is completed by the next one.
	d.before = func(verb string) error {
		if verb == "restart" {
			panic("killed")
		}
		return nil
	}
	func() {
		defer func() { _ = recover() }()
		t.Errorf("no restart: %+v", d.init(listen, true))
	}()
	d.before = func(string) error { return nil }
	leftover := lbtest.Write(t, d.etc, ".haproxy.cfg.123.tmp", "")
	d.serves(d.init(listen, true), "web", listen)
	if _, err := os.Stat(leftover); err == nil {
		t.Errorf("%s is still there", leftover)
	}
}

func (s initSite) startNginx() {
	program := lbtest.Program(s.T, "nginx")
	main := lbtest.Write(s.T, s.etc, "nginx.conf", fmt.Sprintf(`daemon off;
pid %[1]s/pid;
error_log %[1]s/log;
include modules/*.conf;
events {}
http {
    access_log off;
    client_body_temp_path %[1]s/body;
    proxy_temp_path %[1]s/proxy;
    fastcgi_temp_path %[1]s/fastcgi;
    uwsgi_temp_path %[1]s/uwsgi;
    scgi_temp_path %[1]s/scgi;
    include conf.d/*.conf;
    server {
        listen %[2]s default_server;
        server_name shop;
        return 200 old;
    }
}
%[3]s`, s.run, s.old, strings.Repeat("# longer than the output that a check keeps\n", 2000)))
	lbtest.Start(s.T, program, "-c", main)
	s.awaitAnswer(s.old)
}

func TestInitNginx(t *testing.T) {
	t.Parallel()
	s := newInitSite(t)
	s.startNginx()
	second, third := lbtest.FreeAddr(t, "127.0.0.1"), lbtest.FreeAddr(t, "127.0.0.1")

	s.unchanged(exitError, "With -take-over", func() result { return s.init("nginx", "web", s.old) })
	s.unchanged(exitError, "nginx does not read", func() result { return s.init("nginx", "web", second, "-dir", filepath.Join(s.etc, "other")) })
	s.serves(s.init("nginx", "web", s.old, "-take-over"), "web", s.old)
	s.unchanged(exitOK, "Nothing to change.", func() result { return s.init("nginx", "web", s.old) })
	req := httptest.NewRequest(http.MethodGet, "http://"+s.old, nil)
	req.Host, req.RequestURI = "shop", ""
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	if body, err := io.ReadAll(resp.Body); err != nil || string(body) != "old" {
		t.Errorf("the old site answers %q, %v", body, err)
	}

	// The running gossip-lbsync removes the upstream again.
	s.daemon()
	s.unchanged(exitError, "all changes are undone", func() result { return s.init("nginx", "api", second, "-dir", filepath.Join(s.etc, "modules")) })
	s.serves(s.init("nginx", "api", second), "api", second)
	if r := s.init("nginx", "broken", third, "-timeout", "3s"); r.code != exitError || !strings.Contains(r.stderr, "does not serve broken yet: HEAD http://"+third+"/: 503") {
		t.Errorf("got %+v", r)
	}
}

func TestInitWithoutAgent(t *testing.T) {
	t.Parallel()
	b := lbtest.HAProxy(t)
	s := initSite{T: t, etc: t.TempDir(), run: b.Dir}
	lbtest.Write(t, b.Dir, "web.cfg", "# gossip-lbsync\nbackend web\n")
	s.config = lbtest.Write(t, s.etc, "lbsync.hcl", fmt.Sprintf(`state_dir = "state"
source "gossip" { address = %q }
service "web" {}
target "haproxy" "edge" {
  config = %q
  file { dest = %q }
  reload { master = %q }
  backend "web" { service = "web" }
}`, lbtest.FreeAddr(t, "127.0.0.1"), b.Main, b.Dest, b.Socket))
	s.unchanged(exitError, "cannot reach the agent", func() result {
		return s.init("haproxy", "api", lbtest.FreeAddr(t, "127.0.0.1"), "-timeout", "200ms")
	})
}
