package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/api/frame"
	"github.com/gossip/gossip/agent/internal/access"
)

const (
	maxHeader = 4 << 10 // bytes of a request header
	// writeChunk is how many bytes a client must read within Config.WriteTimeout.
	writeChunk = 256 << 10
	// lastGasp is the time limit for the last answer of a connection that is closed.
	lastGasp = 250 * time.Millisecond
)

// conn is one client. The goroutine of serve reads. That one and those of streams write.
type conn struct {
	srv    *Server
	nc     net.Conn
	name   string // for the log
	client string // see clientOf
	ctx    context.Context
	cancel context.CancelFunc

	// Only serve uses these.
	in       *frame.Reader
	greeted  bool         // the handshake is done
	caller   string       // its name
	level    access.Level // what the client may do after the handshake
	backend  Backend      // for this client; nil before the handshake
	unwatch  func()       // stops watching the token
	bodyless bool         // the last command has no body, but the client may send one

	writing sync.Mutex // keeps header and body together
	out     []byte     // reused under writing

	mu        sync.Mutex
	closing   bool
	answering bool      // see revoke
	idle      time.Time // since when the connection waits for a request; zero if it has one
	waiting   bool      // its request is one that waits for changes
	streams   streams
	queries   pendingQueries
	tasks     sync.WaitGroup // goroutines of streams and queries
}

func newConn(s *Server, nc net.Conn) *conn {
	c := &conn{
		srv:    s,
		nc:     nc,
		name:   nc.RemoteAddr().String(),
		client: clientOf(nc),
		idle:   time.Now(),
		in:     frame.NewReader(nc),
	}
	if nc.LocalAddr().Network() == "unix" { // its clients have no address
		c.name = "Unix socket"
	}
	c.unwatch = func() {}
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	return c
}

// serve handles requests until the client closes the connection, a request ends it, or the server
// closes.
func (c *conn) serve() {
	c.readDeadline(time.Now().Add(c.srv.cfg.RequestTimeout))
	if c.handshakeTLS() {
		c.srv.cfg.Logger.Info("Accepted client: " + c.name)
		for c.ctx.Err() == nil && c.request() {
		}
	}
	c.unwatch()
	c.cancel()
	c.tasks.Wait()
	c.linger()
	c.abort()
}

// abort ends the connection at once.
func (c *conn) abort() {
	c.cancel()
	nc := c.nc
	if secure, ok := nc.(*tls.Conn); ok { // its Close can wait for the client
		nc = secure.NetConn()
	}
	_ = nc.Close()
}

// shutdown ends serve soon.
func (c *conn) shutdown() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closing = true
	c.cancel()
	// On a closed connection these fail, which does not matter.
	_ = c.nc.SetReadDeadline(time.Unix(1, 0))
	_ = c.nc.SetWriteDeadline(time.Now().Add(lastGasp))
}

// readDeadline sets the deadline for reading; the zero time means none.
func (c *conn) readDeadline(t time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closing {
		_ = c.nc.SetReadDeadline(t) // fails only on a closed connection
	}
}

// linger lets the client read the last answer. Closing a connection with unread requests would
// reset it, and the answer could be lost.
func (c *conn) linger() {
	half, ok := c.nc.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	if c.nc.SetReadDeadline(time.Now().Add(lastGasp)) == nil {
		_, _ = io.CopyN(io.Discard, c.nc, int64(c.srv.cfg.MaxBody)) // until the client closes it
	}
}

// request reads a request and answers it. It returns false if it was the last one.
func (c *conn) request() bool {
	if c.level > access.None {
		c.readDeadline(time.Time{})
	}
	c.setIdle(true)
	if err := c.in.Wait(); err != nil {
		c.hungUp(err)
		return false
	}
	// Clients without a level stay idle, so that their unfinished requests cannot lock out others.
	if !c.setIdle(c.level == access.None) {
		return false
	}
	if c.level > access.None {
		c.readDeadline(time.Now().Add(c.srv.cfg.RequestTimeout))
	}

	raw, err := c.in.Next(nil, maxHeader)
	var h api.RequestHeader
	if err == nil {
		err = frame.Decode(raw, &h)
	}
	if err != nil {
		c.srv.cfg.Logger.Error(fmt.Sprintf("failed to decode request header: %v: client: %s", err, c.name))
		return false
	}
	// Some client libraries send an empty map behind every command. Serf handles it as a repetition
	// of the last command, and the libraries ignore the second answer.
	stray := c.bodyless && h.Command == ""
	c.bodyless = false
	if stray {
		return true
	}

	refusal := c.refusal(h.Command)
	if refusal == api.ErrHandshakeRequired || refusal == api.ErrUnsupportedCommand {
		c.reply(h.Seq, answer{err: refusal})
		return false
	}
	cmd := commands[h.Command]
	c.bodyless = !cmd.body
	var body []byte
	if cmd.body {
		if body, err = c.in.Next(nil, c.srv.cfg.MaxBody); err != nil {
			return c.undecodable(h, err)
		}
	}
	if refusal != "" {
		return c.reply(h.Seq, answer{err: refusal})
	}
	metrics.IncrCounter([]string{"agent", "ipc", "command"}, 1)
	a, err := c.run(cmd, h, body)
	if err != nil {
		return c.undecodable(h, err)
	}
	ok := c.reply(h.Seq, a)
	c.setAnswering(false)
	if a.then != nil {
		a.then()
	}
	return ok
}

// refusal rejects unknown commands, and commands before handshake and authentication (Serf reference
// 4.2). An unknown command may have a body or not, so it ends the connection.
func (c *conn) refusal(command string) api.ProtocolError {
	_, known := commands[command]
	switch {
	case !c.greeted && command != api.CommandHandshake:
		return api.ErrHandshakeRequired
	case !known:
		return api.ErrUnsupportedCommand
	}
	return c.permit(command)
}

// hungUp logs why there is no further request, unless the client has just closed the connection.
func (c *conn) hungUp(err error) {
	var ne net.Error
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, net.ErrClosed), errors.Is(err, io.ErrClosedPipe), c.ctx.Err() != nil:
	case errors.As(err, &ne) && ne.Timeout():
		c.srv.cfg.Logger.Warn("Closed client that neither shook hands nor authenticated: " + c.name)
	default:
		c.srv.cfg.Logger.Debug(fmt.Sprintf("Client is gone: %v: client: %s", err, c.name))
	}
}

// undecodable answers an invalid body and ends the connection, because the next request cannot be
// found.
func (c *conn) undecodable(h api.RequestHeader, err error) bool {
	c.srv.cfg.Logger.Error(fmt.Sprintf("Failed to evaluate request: decode failed: %v: client: %s", err, c.name))
	c.reply(h.Seq, answer{err: fmt.Errorf("decode failed: %w", err)})
	return false
}

// answer is the result of a command.
type answer struct {
	err    error
	detail string // of err
	body   any    // nil: none; []byte: already encoded
	then   func() // called after the answer was written, or could not be
}

// reply writes an answer.
func (c *conn) reply(seq uint64, a answer) bool {
	text := ""
	if a.err != nil {
		text = a.err.Error()
	}
	return c.send(api.ResponseHeader{Seq: seq, Error: text, Detail: a.detail}, a.body)
}

// record writes a record of the stream that the request with this number started.
func (c *conn) record(seq uint64, body any) bool {
	return c.send(api.ResponseHeader{Seq: seq}, body)
}

// send writes header and body together. If that fails, it closes the connection and returns false.
func (c *conn) send(h api.ResponseHeader, body any) bool {
	c.writing.Lock()
	defer c.writing.Unlock()
	msg, err := frame.Append(c.out[:0], h)
	var tail []byte
	switch body := body.(type) {
	case nil:
	case []byte:
		if len(body) > writeChunk {
			tail = body // shared, and too large to copy
		} else {
			msg = append(msg, body...)
		}
	default:
		if err == nil {
			msg, err = frame.Append(msg, body)
		}
	}
	if cap(msg) <= writeChunk {
		c.out = msg
	}
	if err == nil {
		err = c.write(msg)
	}
	if err == nil {
		err = c.write(tail)
	}
	if err != nil {
		if c.ctx.Err() == nil {
			c.srv.cfg.Logger.Warn(fmt.Sprintf("Failed to write, closing client: %v: client: %s", err, c.name))
		}
		c.abort()
		return false
	}
	return true
}

func (c *conn) write(b []byte) error {
	for len(b) > 0 {
		chunk := b[:min(len(b), writeChunk)]
		b = b[len(chunk):]
		c.writeDeadline()
		if _, err := c.nc.Write(chunk); err != nil {
			return err
		}
	}
	return nil
}

func (c *conn) writeDeadline() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closing { // otherwise shutdown has set it
		_ = c.nc.SetWriteDeadline(time.Now().Add(c.srv.cfg.WriteTimeout)) // Write fails if this does
	}
}
