package check

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/strain"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/errno"
)

// outcome is the result of one run.
type outcome struct {
	status service.Status
	output string
}

// fails reports whether the run has not shown that the service can take requests.
func (o outcome) fails() bool {
	return o.status == service.Critical || o.status == TimedOut || o.status == notStarted
}

func passing(format string, args ...any) outcome {
	return outcome{service.Passing, fmt.Sprintf(format, args...)}
}

// failed returns a critical outcome, unless the agent lacks resources. If the time is up, that is
// the reason, whatever error followed from it.
func failed(ctx context.Context, what string, err error) outcome {
	if shortage(err) {
		return outcome{notStarted, what + ": " + err.Error()}
	}
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	return outcome{service.Critical, what + ": " + err.Error()}
}

// run runs a check once, and returns at its timeout at the latest.
func (r *Runner) run(ctx context.Context, c definition.Check) outcome {
	ctx, cancel := strain.WithTimeout(ctx, c.Timeout, timeoutCause(c))
	defer cancel()

	switch c.Type {
	case definition.TypeHTTP:
		o, _ := requestHTTP(ctx, c, nil)
		return o
	case definition.TypeTCP:
		return probeTCP(ctx, c)
	case definition.TypeUDP:
		return probeUDP(ctx, c.UDP)
	case definition.TypeGRPC:
		return probeGRPC(ctx, c)
	case definition.TypeH2Ping:
		return probeH2(ctx, c)
	case definition.TypeScript:
		return r.runScript(ctx, c)
	case definition.TypeAlias:
		return r.alias(c.AliasService)
	case definition.TypeWorker:
		status, output := r.cfg.Worker(ctx, c.Worker, r.Result(c.ID).Raw)
		return outcome{status, output}
	}
	return outcome{service.Critical, fmt.Sprintf("checks of type %q are not supported", c.Type)}
}

// Once runs an HTTP or TCP check without an agent. The error has the output of a critical result.
func Once(ctx context.Context, c definition.Check) error {
	o := new(Runner).run(ctx, c)
	if o.fails() {
		return errors.New(Shorten(o.output, maxPublished/4))
	}
	return nil
}

func (r *Runner) alias(id string) outcome {
	var status service.Status
	if r.cfg.Alias != nil {
		status = r.cfg.Alias(id)
	}
	switch status {
	case "":
		return outcome{service.Critical, fmt.Sprintf("service %q is not registered on this agent", id)}
	case service.Maintenance:
		return outcome{service.Critical, fmt.Sprintf("service %q is in maintenance", id)}
	}
	return outcome{status, fmt.Sprintf("service %q is %s", id, status)}
}

func probeTCP(ctx context.Context, c definition.Check) outcome {
	what := "TCP connect " + c.TCP
	conn, err := dial(ctx, "tcp", c.TCP, c.Timeout, tlsFor(c, c.TCPUseTLS))
	if err != nil {
		return unanswered(ctx, c, what, err)
	}
	_ = conn.Close()
	return passing("%s: Success", what)
}

// probeUDP sends a datagram and waits for any answer. A name can have addresses of both families,
// and only an answer shows which of them the service uses.
func probeUDP(ctx context.Context, target string) outcome {
	what := "UDP " + target
	var reportedErr error
	for _, network := range []string{"udp4", "udp6"} {
		err := exchange(ctx, network, target)
		if err == nil {
			return passing("%s: Success", what)
		}

		// Report the error of IPv4, unless the name has no such address, or the agent lacks resources.
		var noSuchFamily *net.AddrError
		if reportedErr == nil || errors.As(reportedErr, &noSuchFamily) || shortage(err) {
			reportedErr = err
		}
	}
	return failed(ctx, what, reportedErr)
}

func exchange(ctx context.Context, network, target string) error {
	conn, err := dial(ctx, network, target, 0, nil)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := conn.Write([]byte("ping\n")); err != nil {
		return err
	}
	return awaitDatagram(conn)
}

// awaitDatagram waits for a datagram of any length. Windows reports an error if it has cut one.
func awaitDatagram(conn io.Reader) error {
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, errno.MsgSize) {
		return err
	}
	return nil
}

// tlsFor returns the TLS settings of a check, or nil if it does not use TLS.
func tlsFor(c definition.Check, use bool) *tls.Config {
	if !use {
		return nil
	}
	return &tls.Config{
		ServerName:         c.TLSServerName,
		InsecureSkipVerify: c.TLSSkipVerify, //nolint:gosec // the user asked for it
		MinVersion:         tls.VersionTLS12,
	}
}

// dial returns a connection that can be used until ctx ends. timeout, unless 0, lets the dialer
// divide the time among the addresses of a host name. But it also runs while the agent's process
// is paused, so only ctx decides that the time is up.
func dial(ctx context.Context, network, target string, timeout time.Duration, cfg *tls.Config) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: timeout}
	connect := dialer.DialContext
	if cfg != nil {
		connect = (&tls.Dialer{NetDialer: dialer, Config: cfg}).DialContext
	}

	// If the dialer's timeout ends before ctx, the agent was paused meanwhile. Try again.
	began := time.Now()
	conn, err := connect(ctx, network, target)
	for err != nil && ctx.Err() == nil && timeout > 0 && time.Since(began) >= timeout {
		began = time.Now()
		conn, err = connect(ctx, network, target)
	}
	if err != nil {
		return nil, err
	}

	// When ctx ends, a deadline in the past interrupts all reads and writes.
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	return &boundConn{conn, stop}, nil
}

// boundConn is a connection whose calls return when a context ends.
type boundConn struct {
	net.Conn
	stop func() bool
}

func (c *boundConn) Close() error {
	c.stop()
	return c.Conn.Close()
}
