package main

import (
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// The agent runs as in a rootless container: it is root in its namespace, and another user on the host.
func TestAgentInUserNamespace(t *testing.T) {
	t.Parallel()
	if testing.Short() || os.Geteuid() != 0 {
		t.Skip("starts agents, and requires root")
	}
	tokensPath := filepath.Join(t.TempDir(), "tokens")
	token := strings.TrimSpace(runProgram(t, "gossip", "token", "new", "admin", "-level=operate", "-tokens-file="+tokensPath).stdout)

	// That user cannot enter the folders of the test, so it gets the open files.
	path, err := exec.LookPath("gossip")
	program, errProgram := os.Open(path)
	tokens, errTokens := os.Open(tokensPath)
	if err := errors.Join(err, errProgram, errTokens, os.Chmod(tokensPath, 0o644)); err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	defer tokens.Close()

	const owner = 12345
	asOwner := func(inNamespace bool, args ...string) *exec.Cmd {
		cmd := exec.Command("/proc/self/fd/3", args...)
		cmd.Args[0] = "gossip"
		cmd.Dir = "/"
		cmd.ExtraFiles = []*os.File{program, tokens}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: owner, Gid: owner}}
		if inNamespace {
			ids := []syscall.SysProcIDMap{{ContainerID: 0, HostID: owner, Size: 1}}
			cmd.SysProcAttr = &syscall.SysProcAttr{
				Cloneflags: syscall.CLONE_NEWUSER, UidMappings: ids, GidMappings: ids,
				Credential: &syscall.Credential{NoSetGroups: true},
			}
		}
		return cmd
	}

	for settings, refused := range map[string][]string{
		"":                                   {"kv put a 1", "event deploy"},
		"-admin-group=0 -default-level=none": {"members", "deploy web v1"},
	} {
		rpc, web := "-rpc-addr="+loopback.Addr(t), loopback.Addr(t)
		a, err := harness.Start(asOwner(true, append(strings.Fields("agent -node=a -dns-addr= -data-dir= "+settings),
			rpc, "-bind="+loopback.Addr(t), "-http-addr="+web, "-tokens-file=/proc/self/fd/4")...))
		if err != nil {
			t.Skip("this system allows no user namespaces:", err)
		}
		a.EndWith(t)
		if err := a.AwaitOutput("Log data will now stream in"); err != nil {
			t.Fatal(err)
		}

		wantAdvice := func(what, text string) {
			t.Helper()
			misleads := strings.Contains(text, "sudo") || strings.Contains(text, "admin_group")
			if misleads || !strings.Contains(text, "UID 12345") || !strings.Contains(text, "tokens_file") {
				t.Errorf("%q, %s: got %s", settings, what, text)
			}
		}
		for _, command := range refused {
			wantAdvice(command, runProgram(t, "gossip", append(strings.Fields(command), rpc)...).stderr)
		}
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+web+"/v1/kv/a", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		wantAdvice("HTTP", string(body))

		// Both remedies work.
		if out, err := asOwner(false, "kv", "put", rpc, "a", "1").CombinedOutput(); err != nil {
			t.Errorf("%q, as the agent's user: %v: %s", settings, err, out)
		}
		if r := runProgram(t, "gossip", "kv", "put", rpc, "-rpc-auth="+token, "a", "2"); r.code != 0 {
			t.Errorf("%q, with a token: got %+v", settings, r)
		}
	}
}
