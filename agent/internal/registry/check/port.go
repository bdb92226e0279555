package check

import (
	"context"
	"errors"
	"net"
	"strconv"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/sockets"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/errno"
)

// The exit code 1 of a script is a warning, as in Nagios and Consul. But most clients, such as
// redis-cli, also exit with 1 if their server is down. The port of the service shows which is
// meant. If the code were always critical, a full disk on all hosts would empty a service.

// PortClosed is the status of a run in which a script has warned while the port of its service was
// closed. Its result is critical. Config.Simulate may return it.
const PortClosed service.Status = "port closed"

// PortClosedReason explains Result.PortClosed to users.
const PortClosedReason = "the script warns, and the port of the service is closed"

// portTimeout limits one test of a port.
const portTimeout = 2*time.Second + errno.RefusalWait

// PortTest tests the port of a service while its script warns, or while only the tag role publishes it.
type PortTest struct {
	// accepted means that the port has accepted a connection during the present warning or role. It gets no
	// further one, because MySQL blocks a host after 100 connections without a login.
	accepted bool
}

// status returns the status of a run of c: PortClosed, or else the given one.
func (p *PortTest) status(ctx context.Context, c definition.Check, run service.Status) service.Status {
	if run != service.Warning || c.ServicePort == 0 {
		p.accepted = false
		return run
	}
	if p.Closed(ctx, c.ServiceHost, c.ServicePort) {
		return PortClosed
	}
	return run
}

// Closed reports whether each port has no socket on this host, and refuses a connection. The tables of
// this host are not enough: the address may be that of another host, or be forwarded to a container.
func (p *PortTest) Closed(ctx context.Context, host string, ports ...uint16) bool {
	ctx, cancel := context.WithTimeout(ctx, portTimeout)
	defer cancel()

	bound, err := sockets.Bound(ctx, host, ports...)
	if err != nil {
		return false // a refusal alone would also hit each UDP service
	}
	if bound {
		p.accepted = false // the tables will show when this server stops
	}
	if bound || p.accepted {
		return false
	}

	for _, port := range ports {
		conn, err := dial(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(int(port))), 0, nil)
		if err == nil {
			_ = conn.Close()
			// A server may have started since the tables were read.
			started, _ := sockets.Bound(ctx, host, port) // after an error, the port counts as forwarded
			p.accepted = !started
		}
		if !errors.Is(err, errno.ConnRefused) {
			return false
		}
	}
	return true
}

// notePortClosed updates Result.PortClosed after a run, whose status the tracker already has.
func (c *check) notePortClosed(run service.Status) {
	switch {
	case c.tracker.status != service.Critical, run == service.Critical:
		c.result.PortClosed = false
	case run == PortClosed:
		c.result.PortClosed = true
	default:
		// The check recovers, but has not reached its threshold. The cause of its status stays.
	}
}
