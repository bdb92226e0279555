//go:build long && linux

package programs_test

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
)

// The host "tagged" has only the tag role=web. The load balancer gives such hosts the port of the service.
func TestRoleGetsTrafficOnlyWhileItsPortIsOpen(t *testing.T) {
	t.Parallel()
	need(t, "haproxy")
	need(t, "dig")
	ctx, s := within(t), stage(t)
	addr, _ := webServer(t, harness.Loopback(1), "defined")
	port := harness.Port(addr)
	must(s.Write("web.hcl", fmt.Sprintf("service {\nname = \"web\"\nport = %d\n}\n", port)))(t)
	defined := startAgent(ctx, t, s, harness.AgentConfig{Name: "defined", Args: []string{"-config-file=web.hcl", "-tag=role=web"}})

	balancer := must(s.StartBalancer(ctx, defined))(t)
	balancer.Sync.Kill()
	settings := string(must(os.ReadFile(s.Path("lbsync.hcl")))(t))
	withPort := fmt.Sprintf("drain { timeout = \"1s\" }\nendpoint {\nport = %d", port)
	must(s.Write("lbsync.hcl", strings.Replace(settings, "endpoint {", withPort, 1)))(t)
	must(s.Start("lbsync-with-port", "gossip-lbsync", "run", "-config", s.Path("lbsync.hcl")))(t)

	lookup := func() []string { return dig(ctx, t, s, defined, "web.service.gossip", "A") }
	lists := func(want bool) {
		t.Helper()
		eventually(ctx, t, func() error {
			backend, err := os.ReadFile(balancer.Backend)
			inDNS := slices.Contains(lookup(), harness.Loopback(2))
			if err != nil || inDNS != want || strings.Contains(string(backend), "server tagged ") != want {
				return fmt.Errorf("want the host listed: %t; in DNS: %t; backend: %s, %w", want, inDNS, backend, err)
			}
			return nil
		})
	}

	startAgent(ctx, t, s, harness.AgentConfig{
		Name: "tagged", Host: harness.Loopback(2),
		Args: []string{"-join=" + defined.Gossip, "-tag=role=web", "-data-dir=" + s.Path("data")},
	})
	for end := time.Now().Add(2 * time.Second); time.Now().Before(end); {
		if got := lookup(); len(got) != 1 {
			t.Fatalf("before the program starts, DNS has %v", got)
		}
	}
	lists(false)

	listener := must(net.Listen("tcp", net.JoinHostPort(harness.Loopback(2), strconv.Itoa(port))))(t)
	program := &http.Server{Handler: http.NotFoundHandler(), ReadHeaderTimeout: time.Minute}
	go func() { _ = program.Serve(listener) }()
	defer program.Close()
	lists(true)

	program.Close()
	lists(false)
	eventually(ctx, t, func() error { return harness.Answers(ctx, balancer.Addr, "hello from defined") })
}
