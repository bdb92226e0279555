// Package host describes what an agent takes from its machine: the network, the wall clock, the
// shell and the targets of checks. A simulation replaces them through the context of Agent.Start, so
// that it runs the real start sequence in virtual time.
package host

import (
	"context"
	"net"
	"os"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/cluster/seed"
	"github.com/gossip/gossip/agent/service"
)

// Host is the machine of an agent. The zero value is the real one.
type Host struct {
	// Transport connects the agent to other members.
	Transport gossip.Transport
	// DNS resolves the names of seeds.
	DNS seed.DNS
	// Sockets connects the agent to its clients.
	Sockets Sockets
	// Inherited are the DNS sockets of the last run. Store, if set, keeps one for the next run.
	Inherited []*os.File
	Store     func(*os.File) error
	// OwnsProcess means that a crash of the process is one of this agent.
	OwnsProcess bool
	// Feed resets the watchdog of the supervisor, and Exit ends the process after a hang; see
	// selfcheck.Config. They are nil unless a supervisor restarts the agent.
	Feed func(limit time.Duration)
	Exit func(hang error)
	// LocalToken, unless empty, lets a client on this host operate the agent. SaveLocalToken is called
	// when the agent has its RPC port; see package osservice.
	LocalToken     string
	SaveLocalToken func(rpcAddr string) error
	// PublicLog means that all users can read the log, as they can the event log of Windows.
	PublicLog bool
	// Dial connects the agent to other sites.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// DialService connects the agent to the service ports of lost members, and to those of its own
	// host in a smoke test.
	DialService func(ctx context.Context, network, addr string) (net.Conn, error)
	// DialInstaller connects the agent to the installer of a service.
	DialInstaller func(ctx context.Context, service string) (net.Conn, error)
	// ClockOffset is how far the wall clock is ahead.
	ClockOffset time.Duration
	// ClockJump returns how far the wall clock has jumped in addition.
	ClockJump func() time.Duration
	// Boot identifies the present boot of the machine, in place of the ID of the operating system.
	Boot string
	// Check runs the health check with a name.
	Check func(name string) service.Status
	// PortClosed tests a port of this host for the tag role. With a Transport, nil means that all are open.
	PortClosed func(port uint16) bool
	// Shell runs the scripts of handlers.
	Shell func(command string, env []string, input []byte) error
}

// Sockets opens the addresses of RPC, HTTP and DNS.
type Sockets interface {
	Listen(addr string) net.Listener
	ListenPacket(addr string) net.PacketConn
}

// Now returns the wall clock. Use it for times that other members compare with their own.
func (h Host) Now() time.Time {
	now := time.Now().Add(h.ClockOffset)
	if h.ClockJump != nil {
		return now.Add(h.ClockJump())
	}
	return now
}

// BootID returns a text that changes with each boot of the machine, or "" if there is none.
func (h Host) BootID() string {
	if h.Boot != "" {
		return h.Boot
	}
	return bootID()
}

type key struct{}

// With returns a context that makes an agent start on h.
func With(ctx context.Context, h Host) context.Context { return context.WithValue(ctx, key{}, h) }

// From returns the host of ctx, by default the real one.
func From(ctx context.Context) Host {
	h, _ := ctx.Value(key{}).(Host)
	return h
}
