package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/record"
)

type result struct {
	code           int
	stdout, stderr string
}

func command(ctx context.Context, args ...string) result {
	var out, err bytes.Buffer
	code := execute(ctx, args, &out, &err)
	return result{code, out.String(), err.String()}
}

func TestDefaultConfiguration(t *testing.T) {
	t.Parallel()
	unit, err := os.ReadFile("../../packaging/gossip-lbsync.service")
	if err != nil || !strings.Contains(string(unit), " run -config "+packageConfig+"\n") || !strings.Contains(overview(), packageConfig) {
		t.Errorf("the unit or the help does not use %s: %v", packageConfig, err)
	}
	exists := t.TempDir()
	for given, want := range map[string]string{"": exists, "a b": "a b"} {
		if got, err := configPaths("run", strings.Fields(given), exists); err != nil || strings.Join(got, " ") != want {
			t.Errorf("with %q: got %q, %v; want %q", given, got, err, want)
		}
	}
	missing := filepath.Join(exists, "lbsync.hcl")
	_, err = configPaths("run", nil, missing)
	if !errors.As(err, &usageError{}) || err.Error() != "run requires -config PATH, because "+missing+" does not exist" {
		t.Errorf("without a file: got %v", err)
	}
}

func TestHintForOtherUsers(t *testing.T) {
	t.Parallel()
	denied := &net.OpError{Op: "dial", Net: "unix", Err: os.ErrPermission}
	for _, tt := range []struct {
		err  error
		uid  int
		hint bool
	}{{denied, 1000, true}, {denied, 0, false}, {denied, -1, false}, {os.ErrNotExist, 1000, false}} {
		if got := explain(tt.err, tt.uid); strings.Contains(got, "sudo") != tt.hint || !strings.HasPrefix(got, tt.err.Error()) {
			t.Errorf("%v for user %d: got %q", tt.err, tt.uid, got)
		}
	}
}

func TestUsage(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		args string
		code int
		want string // on standard output if the code is 0, or else the whole of standard error
	}{
		{"help", 0, "Usage: gossip-lbsync COMMAND"},
		{"-h", 0, "Usage: gossip-lbsync COMMAND"},
		{"help drain", 0, "Usage: gossip-lbsync drain [flags] SERVICE MEMBER\n"},
		{"-h -config x drain", 0, "Usage: gossip-lbsync drain "},
		{"stauts", 64, `unknown command "stauts"; did you mean "status"? (see 'gossip-lbsync help')`},
		{"completion bash", 0, "complete -o default -F _gossip_lbsync gossip-lbsync\n"},
		{"completion tcsh", 64, `there is no completion for "tcsh", only for bash, zsh and fish`},
		{"run -h", 0, "-log-format"},
		{"version", 0, "gossip-lbsync " + thisBuild().Version},
		{"", 64, "no command given (see 'gossip-lbsync help')"},
		{"sync", 64, `unknown command "sync" (see 'gossip-lbsync help')`},
		{"run -config", 64, "flag needs an argument: -config (see 'gossip-lbsync help run')"},
		{"run -konfig x", 64, `flag provided but not defined: -konfig; did you mean "-config"? (see 'gossip-lbsync help run')`},
		{"run -config x y", 64, `unexpected argument "y" (see 'gossip-lbsync help run')`},
		{"run -config x -format json", 64, "-format has no effect on run (see 'gossip-lbsync help run')"},
		{"-config x -no-reload check", 64, "-no-reload has no effect on check (see 'gossip-lbsync help check')"},
		{"diff -config x -format yaml", 64, `-format is "yaml"; want text or json`},
		{"once -config x -target=", 64, "-target is empty; to update all targets, omit it (see 'gossip-lbsync help once')"},
		{"once -config x -timeout 0s", 64, "-timeout is 0s; want a time above 0"},
		{"why web -config x -- -format -config y", 64, `unexpected argument "-config" (see 'gossip-lbsync help why')`},
		{"why -config x web", 64, "why requires SERVICE MEMBER (see 'gossip-lbsync help why')"},
		{"hold -config x web -for 9000h", 64, "-for is 9000h0m0s; want 1s to 720h0m0s"},
		{"run -config x -log-format xml", 64, `-log-format is "xml"; want text or json`},
		{"init caddy", 64, `init cannot set up "caddy"; want haproxy or nginx`},
		{"init nginx -service web", 64, "init requires -service and -listen, for example: gossip-lbsync init nginx -service web -listen :80"},
		{"init nginx -service web -listen 80", 64, `-listen is "80"; want :PORT or IP:PORT, such as :80`},
		{"init nginx -service a;b -listen :80", 64, `-service is "a;b"; want up to 63 letters, digits, and _ . - beginning with a letter or digit`},
		{"init nginx -service web -listen :80 -restart", 64, "-restart has no effect on nginx"},
		{"check -config /nowhere.hcl", 1, "configuration: open /nowhere.hcl: no such file or directory"},
	} {
		t.Run(tt.args, func(t *testing.T) {
			t.Parallel()
			r := command(context.Background(), strings.Fields(tt.args)...)
			if r.code != tt.code {
				t.Errorf("exit code %d, want %d", r.code, tt.code)
			}
			if tt.code == 0 && (!strings.Contains(r.stdout, tt.want) || r.stderr != "") {
				t.Errorf("stdout %q, stderr %q", r.stdout, r.stderr)
			}
			if want := "gossip-lbsync: " + tt.want + "\n"; tt.code != 0 && (r.stderr != want || r.stdout != "") {
				t.Errorf("stderr %q, stdout %q; want %q", r.stderr, r.stdout, want)
			}
		})
	}
}

// TestCheck checks configurations without an agent or a running load balancer.
func TestCheck(t *testing.T) {
	t.Parallel()
	lbtest.Program(t, "haproxy")
	lbtest.Program(t, "nginx")
	dir := t.TempDir()
	// With zero-warning, a check before the first start fails if HAProxy warns that the state file
	// does not exist yet.
	lbtest.Write(t, dir, "haproxy.cfg", "global\n    zero-warning\n    hard-stop-after 1m\n    stats socket "+dir+"/admin.sock level admin\ndefaults\n    mode http\n    option idle-close-on-response\n    timeout connect 1s\n    timeout client 1s\n    timeout server 1s\nfrontend f\n    bind 127.0.0.1:1\n    default_backend web\n")
	lbtest.Write(t, dir, "nginx.conf", "events {}\nhttp {\n    include "+dir+"/web.conf;\n}\n")
	text := `
source "gossip" {}
service "web" {}
target "haproxy" "edge" {
  config = "haproxy.cfg"
  file { dest = "web.cfg" }
  runtime { socket = "admin.sock" }
  backend "web" {
    service = "web"
    options = "check inter 2s"
  }
}
target "nginx" "www" {
  config = "nginx.conf"
  file { dest = "web.conf" }
  upstream "web" { service = "web" }
}
`
	good := lbtest.Write(t, dir, "good.hcl", text)
	if r := command(context.Background(), "check", "-config", good); r.code != 0 || r.stdout != good+" is good: 1 services, 2 targets\n" {
		t.Errorf("got %+v", r)
	}
	bad := lbtest.Write(t, dir, "bad.hcl", strings.Replace(text, "check inter 2s", "chekc", 1))
	if r := command(context.Background(), "check", "-config", bad); r.code != 1 || !strings.Contains(r.stderr, "gossip-lbsync: target haproxy/edge: check: ") ||
		!strings.Contains(r.stderr, "'chekc'") {
		t.Errorf("got %+v", r)
	}
	if r := command(context.Background(), "check", "-config", good, "-format", "json", "-target", "nginx/www"); r.code != 0 || !strings.Contains(r.stdout, `"good": true`) {
		t.Errorf("got %+v", r)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 4 {
		t.Errorf("check left something behind: %v, %v", entries, err)
	}
}

func TestNoAgent(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	nobody := lbtest.FreeAddr(t, "127.0.0.1")
	path := lbtest.Write(t, dir, "lbsync.hcl", fmt.Sprintf(`
state_dir = "state"
source "gossip" { address = %q }
service "web" {}
target "nginx" "www" {
  file { dest = "web.conf" }
  upstream "web" { service = "web" }
}
`, nobody))
	// After the first failed attempt, the remaining time depends on the machine.
	said := regexp.MustCompile(`^waiting up to [0-9.]+m?s for the agent at ` + nobody + `: dial tcp .*\ngossip-lbsync: cannot reach the agent at ` + nobody + `: dial tcp .*\n$`)
	for _, cmd := range []string{"once", "diff"} {
		r := command(context.Background(), cmd, "-config", path, "-timeout", "3s")
		if r.code != 1 || !said.MatchString(r.stderr) {
			t.Errorf("%s: got %+v", cmd, r)
		}
	}
	store, err := record.Open(filepath.Join(dir, "state"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = store.Close() }() // the folder goes anyway
	for _, cmd := range []string{"once", "run"} {
		r := command(context.Background(), cmd, "-config", path)
		if r.code != exitLocked || !strings.Contains(r.stderr, "in use by another gossip-lbsync") {
			t.Errorf("%s: got %+v", cmd, r)
		}
	}
}

// serf starts stock Serf agents that know each other and returns the RPC address of the first. Each
// is one "NAME TAG=VALUE ..." line.
type serfs struct {
	rpc  string
	proc map[string]*lbtest.Process
	rpcs map[string]string
}

func startSerf(t *testing.T, lines ...string) serfs {
	t.Helper()
	program := lbtest.Program(t, "serf")
	s := serfs{proc: map[string]*lbtest.Process{}, rpcs: map[string]string{}}
	seed := ""
	for _, line := range lines {
		words := strings.Fields(line)
		bind, rpc := lbtest.FreeAddr(t, "127.0.0.1"), lbtest.FreeAddr(t, "127.0.0.1")
		argv := []string{program, "agent", "-profile=local", "-node=" + words[0], "-bind=" + bind, "-rpc-addr=" + rpc}
		for _, tag := range words[1:] {
			argv = append(argv, "-tag", tag)
		}
		if seed == "" {
			seed, s.rpc = bind, rpc
		} else {
			argv = append(argv, "-retry-join="+seed, "-retry-interval=1s")
		}
		s.proc[words[0]] = lbtest.Start(t, argv...)
		s.rpcs[words[0]] = rpc
		lbtest.Eventually(t, func() error {
			conn, err := net.Dial("tcp", rpc)
			if err != nil {
				return err
			}
			return conn.Close()
		})
	}
	return s
}

// web starts a web server and returns its port.
func web(t *testing.T, name string) string {
	t.Helper()
	_, port, err := net.SplitHostPort(lbtest.Web(t, name).Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// TestWithStockSerf runs the whole program against unmodified Serf agents and a real HAProxy: once,
// diff and run; a graceful leave under load without a lost request; a death.
func TestWithStockSerf(t *testing.T) {
	t.Parallel()
	b := lbtest.HAProxy(t)
	cluster := startSerf(t, "lb", "a role=web port="+web(t, "a"), "b svc:web="+web(t, "b")+",w=50", "c role=web port="+web(t, "c"))
	path := lbtest.Write(t, b.Dir, "lbsync.hcl", fmt.Sprintf(`
state_dir = "state"
source "gossip" {
  address = %q
  settle  = "100ms"
}
service "web" {
  endpoint { allow_loopback = true }
  guard {
    max_removal  = "100%%"
    failed_grace = "0s"
  }
  drain { timeout = "100ms" }
}
target "haproxy" "edge" {
  config = "haproxy.cfg"
  file {
    dest  = "web.cfg"
    adopt = true
  }
  reload { master = "master.sock" }
  backend "web" {
    service = "web"
    options = "check inter 200ms rise 1"
  }
}
`, cluster.rpc))

	// The agents need a moment to find each other. Then diff shows the changes.
	ctx := context.Background()
	lbtest.Eventually(t, func() error {
		r := command(ctx, "diff", "-config", path)
		if r.code != exitChanges || !strings.Contains(r.stdout, "service web  0 -> 3 servers +3") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	var diff jsonReport
	if r := command(ctx, "diff", "-format=json", "-config", path); json.Unmarshal([]byte(r.stdout), &diff) != nil ||
		len(diff.Services[0].Added) != 3 || !diff.Targets[0].Write || diff.Targets[0].Reload == "" {
		t.Errorf("got %+v", r)
	}
	r := command(ctx, "once", "-config", path)
	if r.code != exitOK || !strings.Contains(r.stdout, "target haproxy/edge: wrote "+b.Dest+", reloaded because ") || !strings.Contains(r.stderr, "waiting 100ms for a complete list") {
		t.Errorf("got %+v", r)
	}
	if r := command(ctx, "diff", "-config", path); r.code != exitOK {
		t.Errorf("after once: %+v", r)
	}
	file := func() string {
		data, err := os.ReadFile(b.Dest)
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	if text := file(); strings.Count(text, "    server ") != 3 || !strings.Contains(text, "weight 50") {
		t.Errorf("got\n%s", text)
	}

	running, stop := context.WithCancel(ctx)
	var log bytes.Buffer
	var wg sync.WaitGroup
	wg.Go(func() {
		if code := execute(running, []string{"run", "-config", path}, &log, &log); code != exitOK {
			t.Errorf("run: exit code %d", code)
		}
	})
	t.Cleanup(func() {
		stop()
		wg.Wait()
		if t.Failed() {
			t.Logf("log of run:\n%s", log.String())
		}
	})
	gone := func(name string) {
		lbtest.Eventually(t, func() error {
			if text := file(); strings.Contains(text, " server "+name+" ") {
				return fmt.Errorf("%s is still there:\n%s", name, text)
			}
			return nil
		})
	}
	load := lbtest.StartLoad(t, b.Addr)
	leave := lbtest.Start(t, lbtest.Program(t, "serf"), "leave", "-rpc-addr="+cluster.rpcs["c"])
	<-leave.Done()
	gone("c")
	before := load.OK.Load()
	lbtest.Eventually(t, func() error {
		if load.OK.Load() < before+300 {
			return fmt.Errorf("only %d requests", load.OK.Load())
		}
		return nil
	})
	if err := load.Stop(); load.Failed.Load() > 0 {
		t.Errorf("%d of %d requests failed: %v", load.Failed.Load(), load.OK.Load(), err)
	}
	if err := cluster.proc["b"].Kill(); err != nil {
		t.Fatal(err)
	}
	gone("b")

	// The configuration selects no member: the server stays, and once reports held removals.
	stop()
	wg.Wait()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	lbtest.Write(t, b.Dir, "lbsync.hcl", strings.Replace(string(data), "service \"web\" {\n", "service \"web\" {\n  select { service = \"nobody\" }\n", 1))
	if r := command(ctx, "once", "-config", path); r.code != exitHeld || !strings.Contains(r.stdout, "! a                    held: no member offers the service") {
		t.Errorf("got %+v", r)
	}
	if !strings.Contains(file(), " server a ") {
		t.Errorf("the last server is gone:\n%s", file())
	}
}
