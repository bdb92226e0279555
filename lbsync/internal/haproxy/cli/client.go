// Package cli sends commands to a running HAProxy over its stats socket (the Runtime API). Each
// line of commands has its own connection, with limits for time and size. It classifies the
// replies, and parses the output of `show` commands by the names of their columns, because the
// columns differ between versions. The behaviour was tested with the real program.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/x/errno"
)

var (
	// ErrNotRunning means that nothing listens on the socket.
	ErrNotRunning = errors.New("nothing listens")
	// ErrSilent means that HAProxy accepted a connection and did not answer completely in time. It
	// may have executed the commands. A socket serves ten clients at the same time; others wait.
	ErrSilent = errors.New("no complete answer")
	// ErrDenied means that this user may not use the socket, or that the socket does not have level
	// admin.
	ErrDenied = errors.New("permission denied")
)

const (
	// DefaultTimeout is for one exchange.
	DefaultTimeout = 2 * time.Second

	// maxReply limits a reply, in bytes. A row of `show stat` has about 400.
	maxReply = 64 << 20
	// maxLine is the maximum length of a line: somewhat below the default of tune.bufsize.
	maxLine = 15 << 10
)

// Client sends commands to one stats socket. It may be used by several goroutines.
type Client struct {
	network, address string
	timeout          time.Duration
	// halfClose closes the sending half of the connection after the line. Only then does a master
	// close the connection after its answer.
	halfClose bool
}

// NewMaster returns a client of a master socket.
func NewMaster(address string, timeout time.Duration) *Client {
	c := New(address, timeout)
	c.halfClose = true
	return c
}

// New returns a client of a stats socket; address is a path or host:port. It does not connect yet.
// The timeout is for one exchange; 0 means DefaultTimeout.
func New(address string, timeout time.Duration) *Client {
	if timeout == 0 {
		timeout = DefaultTimeout
	}
	if _, _, err := net.SplitHostPort(address); err == nil && !strings.Contains(address, "/") {
		return &Client{network: "tcp", address: address, timeout: timeout}
	}
	return &Client{network: "unix", address: address, timeout: timeout}
}

// Do sends the commands on one line over a new connection and returns the reply. The same process
// executes all of them in order, also if one fails. The error wraps ErrNotRunning, ErrSilent or
// ErrDenied, or is that of an invalid command.
func (c *Client) Do(ctx context.Context, commands ...Command) (string, error) {
	line, err := join(commands)
	if err != nil {
		return "", err
	}

	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, c.network, c.address)
	if err != nil {
		return "", c.wrapError(err)
	}
	defer func() { _ = conn.Close() }()

	// When ctx ends, a deadline in the past interrupts the write or read.
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if _, err := io.WriteString(conn, line+"\n"); err != nil {
		return "", c.wrapError(err)
	}
	if half, ok := conn.(interface{ CloseWrite() error }); ok && c.halfClose {
		if err := half.CloseWrite(); err != nil {
			return "", c.wrapError(err)
		}
	}

	reply, err := io.ReadAll(io.LimitReader(conn, maxReply+1))
	switch {
	case err != nil:
		return "", c.wrapError(err)
	case len(reply) > maxReply:
		return "", fmt.Errorf("haproxy at %s: %w: more than %d bytes", c.address, ErrSilent, maxReply)
	case len(reply) == 0:
		return "", fmt.Errorf("haproxy at %s: %w: it closed the connection", c.address, ErrSilent)
	}
	return string(reply), nil
}

// wrapError wraps a network error in ErrNotRunning, ErrDenied or ErrSilent.
func (c *Client) wrapError(err error) error {
	kind := ErrSilent
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, errno.ConnRefused):
		kind = ErrNotRunning
	case errors.Is(err, fs.ErrPermission):
		kind = ErrDenied
	}
	return fmt.Errorf("haproxy at %s: %w: %w", c.address, kind, err)
}

// Query sends `show` commands and returns the reply to each.
func (c *Client) Query(ctx context.Context, commands ...Command) ([]string, error) {
	reply, err := c.Do(ctx, commands...)
	if err != nil {
		return nil, err
	}
	replies := Split(reply)
	if len(replies) != len(commands) || !strings.HasSuffix(reply, "\n\n") {
		return nil, fmt.Errorf("haproxy at %s: %w: %d replies to %d commands", c.address, ErrSilent, len(replies), len(commands))
	}
	return replies, nil
}

// Change sends commands and returns the first failure: a *RefusedError, or an error of Do. HAProxy
// also executes the commands after a failed one. Only the last may be "del server", and only the
// first WaitRemovable.
func (c *Client) Change(ctx context.Context, commands ...Command) error {
	reply, err := c.Do(ctx, commands...)
	if err != nil {
		return err
	}

	replies := Split(reply)
	if len(replies) > 0 && commands[0].verb == verbWait {
		// Skip the reply to "wait", which varies. The one command after it shows the result.
		commands = commands[1:]
		replies = replies[len(replies)-1:]
	}

	for i, command := range commands {
		if i >= len(replies) {
			return fmt.Errorf("haproxy at %s: %w: %d replies to %d commands", c.address, ErrSilent, len(replies), len(commands))
		}
		if kind := Classify(replies[i]); kind != OK {
			return &RefusedError{Command: command, Kind: kind, Reply: replies[i]}
		}
	}
	if len(replies) > len(commands) {
		return &RefusedError{
			Command: commands[len(commands)-1],
			Kind:    Unknown,
			Reply:   strings.Join(replies[len(commands):], "; "),
		}
	}
	return nil
}

// Split splits the reply to several commands. Each reply ends with a blank line; an empty reply
// means success.
func Split(reply string) []string {
	var replies []string
	for reply != "" {
		if rest, ok := strings.CutPrefix(reply, "\n"); ok {
			replies = append(replies, "")
			reply = rest
			continue
		}
		one, rest, _ := strings.Cut(reply, "\n\n")
		replies = append(replies, strings.TrimSuffix(one, "\n"))
		reply = rest
	}
	return replies
}
