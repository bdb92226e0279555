package probe

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/gossip/gossip/agent/x/errno"
)

// This file has the one way in which gossip-lbsync connects to a server, and what a failure means.

// timeout is that of the sites of nginx, so that a slow link is no outage.
const timeout = max(2*time.Second, errno.RefusalWait)

// Dial connects to a port, and resets the connection. On Linux, the reset replaces the last
// packet of the handshake, so the server's program sees nothing. MySQL would block this host after
// 100 connections without a login.
func Dial(ctx context.Context, addr netip.AddrPort) error {
	dialer := net.Dialer{Timeout: timeout, Control: delayAck}
	conn, err := dialer.DialContext(ctx, "tcp", addr.String())
	if err != nil {
		return err
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = conn.Close()
	return nil
}

// unanswered reports whether an attempt to connect has reached no host. A host that refuses it also
// resets the sessions that it has lost, and an error of this host says nothing about the server.
func unanswered(err error) bool {
	if failure, ok := errors.AsType[net.Error](err); ok && failure.Timeout() {
		return true
	}
	return errors.Is(err, errno.HostUnreachable) || errors.Is(err, errno.NetUnreachable)
}
