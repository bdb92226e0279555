package reconcile

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/x/errno"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// This file has the one way in which gossip-lbsync connects to a server, and what a failure means.

// probeTimeout is that of the sites of nginx, so that a slow link is no outage.
const probeTimeout = max(2*time.Second, errno.RefusalWait)

// probePort connects to a port, and resets the connection. On Linux, the reset replaces the last
// packet of the handshake, so the server's program sees nothing. MySQL would block this host after
// 100 connections without a login.
func probePort(ctx context.Context, addr string) error {
	dialer := net.Dialer{Timeout: probeTimeout, Control: delayAck}
	conn, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = conn.Close()
	return nil
}

// answers reports whether an attempt to connect gives no reason to take the host for silent.
func answers(ctx context.Context, addr netip.AddrPort) bool {
	return !unanswered(probePort(ctx, addr.String()))
}

// probeEach connects to the servers, and returns the results in their order.
func probeEach(ctx context.Context, servers []pool.Server) (all []error) {
	for group := range slices.Chunk(servers, testsAtOnce) {
		errs := make([]error, len(group))
		var probes sync.WaitGroup
		for i, s := range group {
			probes.Go(func() {
				if err := probePort(ctx, s.HostPort()); err != nil {
					errs[i] = fmt.Errorf("%s: %w", s.Name, err)
				}
			})
		}
		probes.Wait()
		all = append(all, errs...)
	}
	return all
}

// unanswered reports whether an attempt to connect has reached no host. A host that refuses it also
// resets the sessions that it has lost, and an error of this host says nothing about the server.
func unanswered(err error) bool {
	if failure, ok := errors.AsType[net.Error](err); ok && failure.Timeout() {
		return true
	}
	return errors.Is(err, errno.HostUnreachable) || errors.Is(err, errno.NetUnreachable)
}
