package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/simulation/netns"
)

// writeMembers writes a list of members that offer the service web, as 'gossip members -format
// json' does. Their names end with domain.
func writeMembers(t *testing.T, file string, members int, domain string) {
	t.Helper()
	var list []string
	for i := range members {
		list = append(list, fmt.Sprintf(`{"name": "web%03d%s", "addr": "10.9.%d.%d:7946", "tags": {"svc:web": "80"}, "status": "alive"}`, i+1, domain, i/250, 1+i%250))
	}
	text := `{"members": [` + strings.Join(list, ",\n") + `]}`
	if err := os.WriteFile(file+".new", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(file+".new", file); err != nil {
		t.Fatal(err)
	}
}

// TestHAProxyWithRemoteAgent runs HAProxy with the printed snippet, one agent on its host and one
// on another host. The service grows, and then the agent on its host dies. HAProxy must always have
// as many servers as one answer holds.
func TestHAProxyWithRemoteAgent(t *testing.T) {
	findProgram(t, "haproxy")
	for _, tt := range []struct {
		name   string
		args   []string // of the agents
		domain string   // of the members
		fit    int      // servers that HAProxy must have, of 200
	}{
		{"default", nil, ".eu-west-1.compute.internal", 200},
		{"short answers", []string{"-dns-udp-size=1232"}, "", 28},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			hosts, err := netns.New(2)
			if errors.Is(err, netns.ErrNotAllowed) {
				t.Skip(err)
			}
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(hosts.Close)
			dir, err := os.MkdirTemp("", "haproxy") // a socket's path must be short
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = os.RemoveAll(dir) })
			members, socket := filepath.Join(dir, "members.json"), filepath.Join(dir, "s")
			run := func(host int, program string, args ...string) *exec.Cmd {
				t.Helper()
				var out strings.Builder
				cmd := exec.Command(program, args...)
				cmd.Stdout, cmd.Stderr = &out, &out
				if err := hosts.Start(host, cmd); err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() {
					_ = cmd.Process.Kill() // it may have ended
					_ = cmd.Wait()
					if t.Failed() {
						t.Logf("%s:\n%.3000s", program, out.String())
					}
				})
				return cmd
			}
			writeMembers(t, members, 3, tt.domain)
			const local = "127.0.0.1:8600"
			remote := hosts.Addr(1).String() + ":8600"
			agent := run(0, "gossip", append([]string{"dns", "serve", "-members-file", members, "-dns-addr", local}, tt.args...)...)
			run(1, "gossip", append([]string{"dns", "serve", "-members-file", members, "-dns-addr", remote}, tt.args...)...)

			snippet := runProgram(t, "gossip", "dns", "snippet", "-dns-addr", local, "-dns-zone", "gossip", "-also", remote, "haproxy").stdout
			// HAProxy queries ten times as often as by default, which is each second.
			const hold = 3 * time.Second
			snippet = strings.ReplaceAll(snippet, " 1d\n", " 3s\n")
			snippet = strings.Replace(snippet, "  hold ", "  timeout resolve 100ms\n  hold ", 1)
			file := filepath.Join(dir, "haproxy.cfg")
			text := fmt.Sprintf("global\n  stats socket %s level admin\ndefaults\n  mode tcp\n  timeout connect 1s\n  timeout client 1s\n  timeout server 1s\n%s", socket, snippet)
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			run(0, "haproxy", "-db", "-f", file)

			servers := func() int { return strings.Count(ports(socket), " 80 \n") }
			for _, size := range []int{3, 40, 200} {
				writeMembers(t, members, size, tt.domain)
				if err := harness.Until(fmt.Sprintf("%d servers", size), func() bool { return servers() == size }); err != nil {
					t.Fatalf("%v; there are %d", err, servers())
				}
			}
			_ = agent.Process.Kill()
			for end := time.Now().Add(2 * hold); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
				if n := servers(); n < tt.fit {
					t.Fatalf("HAProxy has %d servers, want at least %d", n, tt.fit)
				}
			}
		})
	}
}
