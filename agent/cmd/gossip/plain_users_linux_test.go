package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
)

// TestOtherUserOfPlainAgent runs commands as the user nobody, beside an agent of root.
func TestOtherUserOfPlainAgent(t *testing.T) {
	t.Parallel()
	if testing.Short() || os.Geteuid() != 0 {
		t.Skip("starts agents, and requires root")
	}
	// That user cannot enter the folder of the program, so it gets the open file.
	path, err := exec.LookPath("gossip")
	program, openErr := os.Open(path)
	if err := errors.Join(err, openErr); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = program.Close() })

	settings := filepath.Join(t.TempDir(), "web.json")
	if err := os.WriteFile(settings, []byte(`{"service": {"name": "web", "check": {"ttl": "1m"}}}`), 0o600); err != nil {
		t.Fatal(err)
	}

	_, port, _ := strings.Cut(loopback.Addr(t), ":")
	for name, tt := range map[string]struct {
		args    []string
		addr    string // instead of the one of startAgent
		operate bool
	}{
		"no settings":         {},
		"default_level":       {args: []string{"-default-level=operate"}, operate: true},
		"RPC for other hosts": {args: []string{"-rpc-addr=0.0.0.0:" + port}, addr: "127.0.0.1:" + port, operate: true},
	} {
		rpc, _ := startAgent(t, "gossip", "a", append(tt.args, "-http-addr=", "-config-file="+settings)...)
		if tt.addr != "" {
			rpc = tt.addr
		}
		asNobody := func(command string) (string, error) {
			cmd := exec.CommandContext(t.Context(), "/proc/self/fd/3", append(strings.Fields(command), "-rpc-addr="+rpc)...)
			cmd.Args[0] = "gossip"
			cmd.Dir = "/"
			cmd.ExtraFiles = []*os.File{program}
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
			out, err := cmd.CombinedOutput()
			return string(out), err
		}

		for _, command := range []string{"members", "tags -set a=b", "service register -name=api -port=80", "service check service:web passing"} {
			if out, err := asNobody(command); err != nil {
				t.Errorf("%s, %s: %v: %s", name, command, err, out)
			}
		}
		for _, command := range []string{"event deploy", "kv put color red", "reload"} {
			if out, err := asNobody(command); (err == nil) != tt.operate || (err != nil && !strings.Contains(out, "sudo")) {
				t.Errorf("%s, %s: got %v: %s", name, command, err, out)
			}
			if r := runProgram(t, "gossip", append(strings.Fields(command), "-rpc-addr="+rpc)...); r.code != 0 {
				t.Errorf("%s, %s as root: got %+v", name, command, r)
			}
		}
	}
}
