package harness

import (
	"net"
	"os/exec"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
)

// Serf is a stock Serf agent on the loopback address.
type Serf struct {
	*Process
	Bind, RPC string

	tb   testing.TB
	name string
}

// StartSerf runs a Serf agent until the test ends. See Program for a host without Serf.
func StartSerf(tb testing.TB, name, bind string, args ...string) *Serf {
	tb.Helper()
	s := &Serf{Bind: bind, RPC: loopback.Addr(tb), tb: tb, name: name}
	s.Start(args...)
	return s
}

// Start starts the agent again after its end, at the same addresses. It waits for the RPC port,
// which Serf opens last.
func (s *Serf) Start(args ...string) {
	s.tb.Helper()
	common := []string{
		"agent", "-node=" + s.name, "-profile=local", "-log-level=debug", "-bind=" + s.Bind, "-rpc-addr=" + s.RPC,
	}
	args = append(common, args...)
	s.Process = Run(s.tb, exec.Command(Program(s.tb, "serf"), args...))

	Eventually(s.tb, func() error {
		if code, ended := s.Ended(); ended {
			s.tb.Fatalf("serf has ended with code %d", code)
		}
		conn, err := net.Dial("tcp", s.RPC)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}
