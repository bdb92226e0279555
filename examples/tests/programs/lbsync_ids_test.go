//go:build unix

package programs_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
)

// TestIDsStayTextInBalancers registers IDs and meta that have a meaning in the files of load balancers.
// Each instance must become one ordinary server.
func TestIDsStayTextInBalancers(t *testing.T) {
	t.Parallel()
	ids := []string{"web@1", "web/1", "web #1", "x backup", "x down", "x; } server {", `x"\$HOME'`, "[x]: *y", strings.Repeat("订", 66)}
	for name, target := range map[string]string{
		"haproxy": "",
		"nginx": `target "nginx" "www" {
			config = "nginx.conf"
			file { dest = "upstream.conf" }
			reload { pid_file = "nginx.pid" }
			upstream "web" { service = "web" }
		}`,
		"nutcracker": `target "twemproxy" "cache" {
			file { dest = "pools.yml" }
			restart { command = ["true"] }
			pool "web" {
				service = "web"
				listen  = "127.0.0.1:8080"
			}
		}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			program := need(t, name)
			ctx, s := within(t), stage(t)
			var services []any
			var servers []string
			for n, id := range ids {
				addr, _ := webServer(t, "127.0.0.1", fmt.Sprint("s", n))
				servers = append(servers, fmt.Sprint("hello from s", n))
				services = append(services, map[string]any{"id": id, "name": "web", "port": harness.Port(addr), "meta": map[string]string{"a": id + "\tbackup\u00a0"}})
			}
			must(s.Write("web.json", string(must(json.Marshal(map[string]any{"services": services}))(t))))(t)
			a := startAgent(ctx, t, s, harness.AgentConfig{Name: "a", Args: []string{"-config-file=web.json"}})
			front := "127.0.0.1:" + freePort(t)
			if target != "" {
				must(s.Write("nginx.conf", strings.ReplaceAll(string(must(os.ReadFile("nginx/nginx.conf"))(t)), "127.0.0.1:8080", front)))(t)
				must(s.Write("lbsync.hcl", fmt.Sprintf(`state_dir = "state"
					source "gossip" {
						address = %q
						settle  = "0s"
					}
					service "web" {
						endpoint { allow_loopback = true }
					}
					%s`, a.RPC, strings.ReplaceAll(target, "127.0.0.1:8080", front))))(t)
				if err := s.WriteFirst(ctx, "lbsync.hcl"); err != nil {
					t.Fatal(err)
				}
			}
			switch name {
			case "haproxy":
				front = must(s.StartBalancer(ctx, a))(t).Addr
			case "nginx":
				must(s.Start(name, program, "-p", s.Dir, "-c", s.Path("nginx.conf"), "-e", "stderr"))(t)
			default:
				stats := freePort(t)
				must(s.Start(name, program, "-c", "pools.yml", "-a", "127.0.0.1", "-s", stats))(t)
				eventually(ctx, t, func() error { return hasServers("127.0.0.1:"+stats, len(ids)) })
				return
			}
			eventually(ctx, t, func() error { return harness.Answers(ctx, front, servers...) })
		})
	}
}

// HAProxy's configuration asks for the service web.
func TestBalancerFindsAServiceInAnotherCase(t *testing.T) {
	t.Parallel()
	need(t, "haproxy")
	ctx, s := within(t), stage(t)
	addr, _ := webServer(t, "127.0.0.1", "s")
	services := []any{map[string]any{"name": "Web", "port": harness.Port(addr)}}
	must(s.Write("web.json", string(must(json.Marshal(map[string]any{"services": services}))(t))))(t)

	a := startAgent(ctx, t, s, harness.AgentConfig{Name: "a", Args: []string{"-config-file=web.json"}})
	front := must(s.StartBalancer(ctx, a))(t).Addr
	eventually(ctx, t, func() error { return harness.Answers(ctx, front, "hello from s") })
}

// hasServers checks the number of servers in the statistics of twemproxy.
func hasServers(stats string, want int) error {
	conn, err := net.Dial("tcp", stats)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(30 * time.Second))
	text, err := io.ReadAll(conn)
	if err == nil && (!json.Valid(text) || strings.Count(string(text), `"server_eof"`) != want) {
		err = fmt.Errorf("want JSON with %d servers, got %s", want, text)
	}
	return err
}
