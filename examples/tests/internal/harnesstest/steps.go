package harnesstest

import (
	"context"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/tests/internal/fleet"
)

// limit ends a test that hangs. It is long, because a busy machine may need several times as long
// as an idle one.
const limit = 8 * time.Minute

// Within returns the test's context, with the limit.
func Within(t *testing.T) context.Context {
	t.Helper()
	if testing.Short() {
		t.Skip("starts the programs")
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

// Must ends the test if a step fails.
func Must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// Eventually waits until the condition holds. It fails at once if a required program exits.
func Eventually(ctx context.Context, t *testing.T, condition func() error, required ...*harness.Process) {
	t.Helper()
	if err := harness.Eventually(ctx, condition, required...); err != nil {
		t.Fatal(err)
	}
}

// StartAgent starts an agent and ends the test if it does not answer.
func StartAgent(ctx context.Context, t *testing.T, s *harness.Stage, c harness.AgentConfig) *harness.Agent {
	t.Helper()
	a, err := s.StartAgent(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// Sees waits until the agent lists the member with the status.
func Sees(ctx context.Context, t *testing.T, a *harness.Agent, member, status string) {
	t.Helper()
	if err := a.Sees(ctx, member, status); err != nil {
		t.Fatal(err)
	}
}

// Dig returns the sorted lines of dig +short, with _ in place of each space.
func Dig(ctx context.Context, t *testing.T, s *harness.Stage, a *harness.Agent, name, kind string) []string {
	t.Helper()
	host, port, err := net.SplitHostPort(a.DNS)
	if err != nil {
		t.Fatal(err)
	}
	r := Must(s.Run(ctx, nil, Need(t, "dig"), "@"+host, "-p", port, "+short", "+time=2", name, kind))(t)
	lines := strings.Fields(strings.ReplaceAll(r.Stdout, " ", "_"))
	slices.Sort(lines)
	return lines
}

// StartFleet starts a fleet for the duration of the test.
func StartFleet(ctx context.Context, t *testing.T, s *harness.Stage, cfg fleet.Config) *fleet.Fleet {
	t.Helper()
	if cfg.HAProxy {
		Need(t, "haproxy")
	}
	if cfg.Nginx {
		Need(t, "nginx")
	}
	f, err := fleet.Start(ctx, s, cfg)
	t.Cleanup(f.Close)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// WebServer starts a web page on a free port of the host and returns its address.
func WebServer(t *testing.T, host, name string) (addr string, stop func()) {
	t.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(harness.Web(name))
	_ = server.Listener.Close() // replaced by the listener of this test
	server.Listener = l
	server.Start()
	t.Cleanup(server.Close)
	return l.Addr().String(), server.Close
}
