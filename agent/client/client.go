// Package client connects to the RPC of a gossip or Serf agent. It has calls, streams, and a
// Watcher that keeps a correct list of members even if the agent restarts. Besides package api and
// the standard library it imports only msgpack.
//
// A Client is one connection. When the connection is closed, dial a new one, or use a Watcher. All
// types are safe for concurrent use. The agent handles the requests of one connection in order, so
// a slow call (Join, Leave) delays later ones. Use several clients if that matters.
package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/frame"
	"github.com/gossip/gossip/agent/x/textfile"
)

// DefaultTimeout is the default time limit for dialling, writing and calls.
const DefaultTimeout = 10 * time.Second

// slowFactor multiplies the time limit of calls that wait for other members.
const slowFactor = 6

// Limits of the messages from an agent.
const (
	maxHeader = 64 << 10 // bytes of a response header, thus of an error text
	maxBody   = 64 << 20 // bytes of a body
	// maxCatalog is for a body with members and their instances. The agent's kv_limit decides how many
	// external services there are, so no lower limit is right for all agents.
	maxCatalog = math.MaxInt / 4
)

// Config has the address of the agent and the time limits.
type Config struct {
	// Addr is host:port, tcp://host:port, tls://host:port, unix:///path or ssh://[user@]host[:port];
	// empty means api.DefaultAddr. With ssh://, each connection runs the program ssh, which forwards
	// it to api.DefaultAddr of that host.
	Addr string
	// TLS is for an address with tls://.
	TLS TLSFiles
	// AuthKey is a token, or the agent's rpc_auth; empty means none.
	AuthKey string
	// AuthKeyFile has a token that may be replaced while the program runs. It is read for each connection,
	// and AuthKey applies only while it is empty or cannot be read. Optional.
	AuthKeyFile string
	// Timeout limits dialling with the handshake, each write, and each call whose context has no
	// deadline. Calls that wait for other members (join, leave, force-leave and the key commands)
	// have six times as long. 0 means DefaultTimeout.
	Timeout time.Duration
	// Dialer replaces net.Dialer and ssh; network is "tcp" or "unix". Optional.
	Dialer func(ctx context.Context, network, addr string) (net.Conn, error)
	// SSHBatchMode makes ssh fail instead of asking for a passphrase or about a host key. Without it,
	// the time limit for dialling ssh:// is at least 2 minutes.
	SSHBatchMode bool
	// SSHLogins lets the connections to one ssh:// address share a login. Optional.
	SSHLogins *SSHLogins
}

// Pinned returns a Config that keeps the present token of AuthKeyFile, even if the file is replaced
// later. A new token can have another scope.
func (cfg Config) Pinned() Config {
	if cfg.AuthKeyFile != "" {
		token, _ := textfile.ReadFile(cfg.AuthKeyFile) // after an error, AuthKey applies
		cfg.AuthKey = cmp.Or(strings.TrimSpace(string(token)), cfg.AuthKey)
		cfg.AuthKeyFile = ""
	}
	return cfg
}

// Client is a connection to an agent.
type Client struct {
	addr    string
	timeout time.Duration
	conn    net.Conn

	writeLock chan struct{} // a lock that a select can wait for; holds a value while it is free
	done      chan struct{} // closed with the connection
	reader    sync.WaitGroup

	mu      sync.Mutex
	seq     uint64
	pending map[uint64]*pending // unanswered requests, and streams
	err     error               // why the connection was closed; set before done is closed
}

// pending is a request that waits for its answer or for records.
type pending struct {
	command     string
	expectsBody bool       // a body follows the answer
	answered    bool       // the answer has arrived, so further messages are records
	reply       chan reply // buffered, because the caller may have stopped waiting
	sink        sink       // receives the records; nil for plain calls
	onAnswer    func()     // called with the answer; may be nil
}

type reply struct {
	body []byte
	err  error
}

// sink receives the records of a stream. Only the reader calls its methods, which must not block.
type sink interface {
	// record receives a body, which is valid during the call only. It reports whether it was the
	// last one.
	record(body []byte) (last bool)
	// end is called once, when the connection is closed or after the last record (err is nil).
	end(err error)
}

// Dial connects to the agent and authenticates. ctx limits only this, not the connection. If the
// agent rejects the token, the error is ErrAuth.
func Dial(ctx context.Context, cfg Config) (*Client, error) {
	// Read the token before connecting. A program that has the port while the agent is stopped could
	// otherwise keep the connection until the next run has saved its token, and receive that.
	pinned := cfg.Pinned()
	c, err := dialPinned(ctx, pinned)
	if !errors.Is(err, api.ErrInvalidToken) {
		return c, err
	}

	// The file may have been replaced meanwhile, as by an agent that has just started.
	if current := cfg.Pinned(); current.AuthKey != pinned.AuthKey {
		return dialPinned(ctx, current)
	}
	return nil, err
}

// dialPinned makes one connection, with the token in cfg.AuthKey.
func dialPinned(ctx context.Context, cfg Config) (*Client, error) {
	if cfg.Timeout <= 0 {
		cfg.Timeout = DefaultTimeout
	}
	network, addr := splitAddr(cfg.Addr)
	tlsConfig, err := cfg.TLS.Load(cfg.Addr)
	if err != nil {
		return nil, err
	}

	dial := cfg.Dialer
	if dial == nil {
		if strings.HasPrefix(cfg.Addr, "ssh://") {
			return dialSSH(ctx, cfg)
		}
		dial = new(net.Dialer).DialContext
	}

	ctx, cancel := context.WithTimeout(ctx, cfg.Timeout)
	defer cancel()
	conn, err := dial(ctx, network, addr)
	if err != nil {
		return nil, err // net's errors name operation and address
	}

	if tlsConfig != nil {
		encrypted := tls.Client(conn, tlsConfig)
		if err := encrypted.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			return nil, fmt.Errorf("TLS handshake with %s: %w", addr, err)
		}
		conn = encrypted
	}
	return open(ctx, cfg, addr, conn)
}

// open starts a Client on conn, and performs the handshake and the authentication. After an error,
// conn is closed.
func open(ctx context.Context, cfg Config, addr string, conn net.Conn) (*Client, error) {
	c := &Client{
		addr:      addr,
		timeout:   cfg.Timeout,
		conn:      conn,
		writeLock: make(chan struct{}, 1),
		done:      make(chan struct{}),
		pending:   make(map[uint64]*pending),
	}
	c.writeLock <- struct{}{}
	c.reader.Go(c.read)

	if err := c.greet(ctx, cfg.AuthKey); err != nil {
		_ = c.Close() // the reason to close matters more
		return nil, err
	}
	return c, nil
}

// splitAddr converts Config.Addr for net.Dial.
func splitAddr(s string) (network, addr string) {
	if s == "" {
		return "tcp", api.DefaultAddr
	}
	if path, ok := strings.CutPrefix(s, "unix://"); ok {
		return "unix", path
	}
	return "tcp", strings.TrimPrefix(strings.TrimPrefix(s, "tls://"), "tcp://")
}

// greet performs the handshake, and authenticates if there is a token. While the agent cannot check
// the token yet, greet retries for up to tokenWait, or half of the timeout if that is shorter.
func (c *Client) greet(ctx context.Context, authKey string) error {
	if err := c.call(ctx, api.CommandHandshake, api.HandshakeRequest{Version: api.Version}, nil); err != nil {
		return err
	}
	if authKey == "" {
		return nil
	}

	end := time.Now().Add(min(tokenWait, c.timeout/2))
	for {
		err := c.call(ctx, api.CommandAuth, api.AuthRequest{AuthKey: authKey}, nil)
		if !errors.Is(err, api.ErrTokenUnchecked) || time.Now().After(end) {
			return err
		}
		select {
		case <-time.After(tokenPause):
		case <-ctx.Done():
			return err
		}
	}
}

// An agent that has just started needs a moment until it can check the tokens of its cluster.
const (
	tokenWait  = 3 * time.Second
	tokenPause = 100 * time.Millisecond
)

// Close closes the connection, and ends all calls and streams. It may be called more than once.
func (c *Client) Close() error {
	c.fail(ErrClosed)
	c.reader.Wait()
	return nil
}

// Done is closed when the connection is closed by either side.
func (c *Client) Done() <-chan struct{} { return c.done }

// Err returns why the connection was closed, or nil if it is open. errors.Is finds ErrClosed in it.
func (c *Client) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// fail closes the connection with an error that is ErrClosed or wraps it. Only the first error
// counts.
func (c *Client) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return
	}
	c.err = err
	close(c.done)
	_ = c.conn.Close() // ends the reader
}

// call sends a request and decodes the body of the answer into resp, if that is not nil. An answer
// can have both an error and a body.
func (c *Client) call(ctx context.Context, command string, req, resp any) error {
	limit := c.timeout
	if waitsForMembers(command) {
		limit *= slowFactor
	}

	r, _, err := c.roundTrip(ctx, limit, &pending{command: command, expectsBody: resp != nil}, req)
	if err != nil {
		return err
	}

	if resp != nil && r.body != nil {
		if err := frame.Decode(r.body, resp); err != nil {
			return fmt.Errorf("%s: the agent's answer makes no sense: %w", command, err)
		}
	}
	return r.err
}

// roundTrip sends a request and waits for its answer. limit applies only if ctx has no deadline. err
// means that there was no answer; an error of the agent is in the reply. seq is the sequence number
// of the request, or 0 if sending it has failed.
func (c *Client) roundTrip(
	ctx context.Context, limit time.Duration, p *pending, req any,
) (r reply, seq uint64, err error) {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}

	p.reply = make(chan reply, 1)
	seq, err = c.send(ctx, p, req)
	if err != nil {
		return reply{}, seq, err
	}

	select {
	case r = <-p.reply:
		if errors.Is(r.err, ErrClosed) {
			return reply{}, seq, r.err
		}
		return r, seq, nil
	case <-ctx.Done():
		return reply{}, seq, fmt.Errorf("%s: waiting for the agent at %s: %w", p.command, c.addr, ctx.Err())
	}
}

// send writes a request with a new sequence number, which it returns. It registers p under that
// number, so that the reader can pass the answer on. After an error p is forgotten.
func (c *Client) send(ctx context.Context, p *pending, req any) (seq uint64, err error) {
	if err := ctx.Err(); err != nil {
		return 0, fmt.Errorf("%s: %w", p.command, err)
	}

	c.mu.Lock()
	if c.err != nil {
		defer c.mu.Unlock()
		return 0, fmt.Errorf("%s: %w", p.command, c.err)
	}
	c.seq++
	seq = c.seq
	c.mu.Unlock()

	msg, err := frame.Append(nil, api.RequestHeader{Command: p.command, Seq: seq})
	if err == nil && req != nil {
		msg, err = frame.Append(msg, req)
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %w", p.command, err)
	}

	// Only one request is written at a time.
	select {
	case <-c.writeLock:
	case <-c.done:
		return 0, fmt.Errorf("%s: %w", p.command, c.Err())
	case <-ctx.Done():
		return 0, fmt.Errorf("%s: %w", p.command, ctx.Err())
	}
	defer func() { c.writeLock <- struct{}{} }()

	// Register p before the answer can arrive. The connection may have been closed during the wait.
	c.mu.Lock()
	if c.err != nil {
		defer c.mu.Unlock()
		return 0, fmt.Errorf("%s: %w", p.command, c.err)
	}
	c.pending[seq] = p
	c.mu.Unlock()

	// ctx does not end the write, because half a request would break the connection.
	_ = c.conn.SetWriteDeadline(time.Now().Add(c.timeout)) // fails on a closed connection only, as Write then does
	if _, err := c.conn.Write(msg); err != nil {
		c.fail(fmt.Errorf("%w: writing to the agent at %s: %w", ErrClosed, c.addr, err))
		return 0, fmt.Errorf("%s: %w", p.command, c.Err())
	}
	return seq, nil
}
