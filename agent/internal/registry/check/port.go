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

// portTest tests the port of a service while its script warns.
type portTest struct {
	// accepted means that the port has accepted a connection during the present warning. It gets no
	// further one, because MySQL blocks a host after 100 connections without a login.
	accepted bool
}

// status returns the status of a run of c: PortClosed, or else the given one.
func (p *portTest) status(ctx context.Context, c definition.Check, run service.Status) service.Status {
	if run != service.Warning || c.ServicePort == 0 {
		p.accepted = false
		return run
	}
	if p.closed(ctx, c.ServiceHost, c.ServicePort) {
		return PortClosed
	}
	return run
}

// closed reports whether a port has no socket on this host, and refuses a connection. The tables of
// this host are not enough: the address may be that of another host, or be forwarded to a container.
func (p *portTest) closed(ctx context.Context, host string, port uint16) bool {
	ctx, cancel := context.WithTimeout(ctx, portTimeout)
	defer cancel()

	bound, err := sockets.Bound(ctx, host, port)
	if err != nil {
		return false // a refusal alone would also hit each UDP service
	}
	if bound || p.accepted {
		return false
	}

	conn, err := dial(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(int(port))), 0, nil)
	if err != nil {
		return errors.Is(err, errno.ConnRefused)
	}
	_ = conn.Close()
	p.accepted = true
	return false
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
