package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/gossip/gossip/agent/x/suggest"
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
		{"init nginx -service web", 64, "init requires -service and -listen, for example: " +
			suggest.Command("gossip-lbsync init nginx -service web -listen :80")},
		{"init nginx -service web -listen 80", 64, `-listen is "80"; want :PORT or IP:PORT, such as :80`},
		{"init nginx -service a;b -listen :80", 64, `-service is "a;b"; want up to 63 letters, digits, and _ . - beginning with a letter or digit`},
		{"init nginx -service web -listen :80 -restart", 64, "-restart has no effect on nginx"},
		{"check -config /nowhere.hcl", 1, "configuration: open /nowhere.hcl: " + syscall.ENOENT.Error()},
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
