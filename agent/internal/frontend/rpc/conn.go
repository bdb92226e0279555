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
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/frame"
)

const (
	maxHeader = 4 << 10 // bytes of a request header
	// writeChunk is how many bytes a client must read within Config.WriteTimeout.
	writeChunk = 256 << 10
	// closeGrace is the time limit for the last answer of a connection that is closed.
	closeGrace = 250 * time.Millisecond
)

// conn is the connection of one client. Only the goroutine of serve reads from it. The goroutines of
// streams and queries also write to it.
type conn struct {
	srv    *Server
	nc     net.Conn
	name   string // for the log
	client string // the IP address, for the limit per client
	ctx    context.Context
	cancel context.CancelFunc

	// Only serve uses these.
	in       *frame.Reader
	greeted  bool         // the handshake is done
	caller   string       // the name of the caller
	level    access.Level // what the client may do after the handshake
	advice   string       // the detail of each refusal; see access.Caller
	backend  Backend      // for this client; nil before the handshake
	unwatch  func()       // stops watching the token
	bodyless bool         // the last command has no body, but the client may send one

	writing sync.Mutex // keeps header and body together
	out     []byte     // reused under writing

	mu        sync.Mutex
	closing   bool
	answering bool      // the current answer is sent even if the client's rights are revoked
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
	c.setReadDeadline(time.Now().Add(c.srv.cfg.RequestTimeout))
	if c.handshakeTLS() {
		c.srv.cfg.Logger.Info("Accepted client: " + c.name)
		for c.ctx.Err() == nil {
			if !c.serveRequest() {
				break
			}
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
	_ = c.nc.SetWriteDeadline(time.Now().Add(closeGrace))
}

// setReadDeadline sets the deadline for reading; the zero time means none.
func (c *conn) setReadDeadline(t time.Time) {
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
	if c.nc.SetReadDeadline(time.Now().Add(closeGrace)) == nil {
		_, _ = io.CopyN(io.Discard, c.nc, int64(c.srv.cfg.MaxBody)) // until the client closes it
	}
}

// awaitRequest waits for the first byte of a request. It returns false if the connection has ended.
//
// A client with a level may wait without a limit, and then has RequestTimeout for the request. For any
// other client, the deadline for the handshake and authentication stays in force.
func (c *conn) awaitRequest() bool {
	authorized := c.level > access.None
	if authorized {
		c.setReadDeadline(time.Time{})
	}
	c.setIdle(true)
	if err := c.in.Wait(); err != nil {
		c.logDisconnect(err)
		return false
	}

	// Clients without a level stay idle, so that their unfinished requests cannot lock out others.
	if open := c.setIdle(!authorized); !open {
		return false
	}
	if authorized {
		c.setReadDeadline(time.Now().Add(c.srv.cfg.RequestTimeout))
	}
	return true
}

// serveRequest reads one request and answers it. It returns false if the connection must end.
func (c *conn) serveRequest() bool {
	if !c.awaitRequest() {
		return false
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

	// Some client libraries send an empty map even after a command that has no body (c.bodyless). It
	// arrives here as a header without a command, and is skipped. Serf repeats the last command
	// instead, but the libraries ignore that second answer.
	stray := c.bodyless && h.Command == ""
	c.bodyless = false
	if stray {
		return true
	}

	// A missing handshake or an unknown command ends the connection.
	refusal := c.refusal(h.Command)
	if refusal == api.ErrHandshakeRequired || refusal == api.ErrUnsupportedCommand {
		c.reply(h.Seq, answer{err: refusal})
		return false
	}

	// After any other refusal, the connection goes on, so the body must be read first.
	cmd := commands[h.Command]
	c.bodyless = !cmd.body
	var body []byte
	if cmd.body {
		if body, err = c.in.Next(nil, c.srv.cfg.MaxBody); err != nil {
			return c.undecodable(h, err)
		}
	}
	if refusal != "" {
		return c.reply(h.Seq, answer{err: refusal, detail: c.advice})
	}

	metrics.IncrCounter([]string{"agent", "ipc", "command"}, 1)
	a, err := c.run(cmd, h, body)
	if err != nil {
		return c.undecodable(h, err)
	}
	ok := c.reply(h.Seq, a)
	c.setAnswering(false) // from here on, a change of the client's rights closes the connection at once
	if a.afterReply != nil {
		a.afterReply()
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

// logDisconnect logs why there is no further request, unless the client has just closed the connection.
func (c *conn) logDisconnect(err error) {
	var ne net.Error
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, net.ErrClosed), errors.Is(err, io.ErrClosedPipe), c.ctx.Err() != nil:
		// The client or the server has closed the connection, which is normal.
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
	err        error
	detail     string // of err
	body       any    // nil: none; []byte: already encoded
	afterReply func() // called after the answer was written, or could not be
}

// reply writes an answer.
func (c *conn) reply(seq uint64, a answer) bool {
	text := ""
	if a.err != nil {
		text = a.err.Error()
	}
	return c.send(api.ResponseHeader{Seq: seq, Error: text, Detail: a.detail}, a.body)
}

// sendRecord writes a record of the stream that the request with this number started.
func (c *conn) sendRecord(seq uint64, body any) bool {
	return c.send(api.ResponseHeader{Seq: seq}, body)
}

// send writes header and body together. body is nil, encoded bytes, or a value to encode. If send
// fails, it closes the connection and returns false.
func (c *conn) send(h api.ResponseHeader, body any) bool {
	c.writing.Lock()
	defer c.writing.Unlock()

	if err := c.writeMessage(h, body); err != nil {
		if c.ctx.Err() == nil {
			c.srv.cfg.Logger.Warn(fmt.Sprintf("Failed to write, closing client: %v: client: %s", err, c.name))
		}
		c.abort()
		return false
	}
	return true
}

// writeMessage encodes and writes the message of send. The caller holds c.writing.
func (c *conn) writeMessage(h api.ResponseHeader, body any) error {
	msg, err := frame.Append(c.out[:0], h)
	var largeBody []byte // written after msg: it is shared, and too large to copy
	switch body := body.(type) {
	case nil: // only the header
	case []byte: // already encoded
		if len(body) > writeChunk {
			largeBody = body
		} else {
			msg = append(msg, body...)
		}
	default:
		if err == nil {
			msg, err = frame.Append(msg, body)
		}
	}

	// Keep the buffer for the next message, unless it has grown large.
	if cap(msg) <= writeChunk {
		c.out = msg
	}
	if err != nil {
		return err
	}

	if err := c.write(msg); err != nil {
		return err
	}
	return c.write(largeBody)
}

// write sends b in chunks, each with its own deadline.
func (c *conn) write(b []byte) error {
	for len(b) > 0 {
		chunk := b[:min(len(b), writeChunk)]
		b = b[len(chunk):]
		c.extendWriteDeadline()
		if _, err := c.nc.Write(chunk); err != nil {
			return err
		}
	}
	return nil
}

func (c *conn) extendWriteDeadline() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closing { // otherwise shutdown has set it
		_ = c.nc.SetWriteDeadline(time.Now().Add(c.srv.cfg.WriteTimeout)) // Write fails if this does
	}
}
