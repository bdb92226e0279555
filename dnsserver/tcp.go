package dnsserver

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"time"
)

// serveTCP accepts connections until the listener is closed. If config is set, it uses TLS.
func (s *Server) serveTCP(listener net.Listener, config *tls.Config) {
	stats := s.counters.add()
	for {
		conn, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			stats.errors.Add(1)
			if !s.pause() {
				return
			}
			continue
		}
		s.startConn(conn, config, stats)
	}
}

// startConn serves a connection, unless a limit is reached.
func (s *Server) startConn(conn net.Conn, config *tls.Config, stats *counters) {
	client := addrOf(conn)
	tracked, evicted := s.conns.add(conn, client, time.Now())
	if evicted != nil {
		stats.tcpEvicted.Add(1)
		_ = evicted.Close()
	}
	if tracked == nil {
		stats.tcpRefused.Add(1)
		_ = conn.Close()
		return
	}

	s.work(func() {
		c := &stream{
			server:  s,
			tracked: tracked,
			conn:    conn,
			client:  client,
			tls:     config != nil,
			stats:   stats,
		}
		s.serveConn(c, config)
		_ = conn.Close()
		s.conns.remove(tracked)
	})
}

// addrOf returns the client's address; the zero address if it is not TCP.
func addrOf(conn net.Conn) netip.Addr {
	if tcp, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// stream reads and writes the messages of one connection.
type stream struct {
	server  *Server
	tracked *trackedConn
	conn    net.Conn
	client  netip.Addr
	tls     bool
	stats   *counters
	in      *bufio.Reader
	out     []byte // replies that are not sent yet
	// writeTimeout replaces Config.ReadTimeout for sending if it is longer.
	writeTimeout time.Duration
}

func (s *Server) serveConn(c *stream, config *tls.Config) {
	if config != nil {
		conn := tls.Server(c.conn, config)
		ctx, cancel := context.WithTimeout(context.Background(), s.cfg.ReadTimeout)
		defer cancel()
		if err := conn.HandshakeContext(ctx); err != nil {
			c.stats.tlsFailed.Add(1)
			return
		}
		c.conn = conn
	}
	c.in = bufio.NewReader(c.conn)
	c.serve()
}

// maxUnsent is how many octets of replies to pipelined queries are collected before they are sent.
const maxUnsent = 16 << 10

// serve answers the queries of one connection in order (RFC 7766). It returns when the client
// closes the connection, exceeds a time-out or sends an invalid message. Replies to pipelined
// queries are sent together.
func (c *stream) serve() {
	r := c.server.responder(c.stats)
	qc := queryContext{tcp: true, tls: c.tls, client: c.client, idle: c.server.cfg.IdleTimeout, send: c.send}
	received := &c.stats.tcp
	if c.tls {
		received = &c.stats.tls
	}

	var packet []byte
	for {
		var ok bool
		if packet, ok = c.readMessage(packet); !ok {
			return
		}
		received.Add(1)

		c.writeTimeout = 0 // a zone transfer may have raised it
		qc.now = time.Now()
		reply := r.respond(packet, qc)
		if pending := r.takePending(); pending != nil {
			// The query was forwarded. Send the earlier replies before waiting for the recursors.
			_ = c.flush()
			reply = pending(c.server.ctx)
		}
		if reply == nil {
			_ = c.flush()
			return // it was not a query
		}

		c.queue(reply)
		if len(c.out) <= maxUnsent && c.hasNextMessage() {
			continue // the reply is sent together with the next one
		}
		if !c.flush() {
			return
		}
	}
}

// queue appends a message to the unsent replies.
func (c *stream) queue(packet []byte) {
	c.out = binary.BigEndian.AppendUint16(c.out, uint16(len(packet)))
	c.out = append(c.out, packet...)
}

// transferTimeout is how long a secondary may take to accept the next messages of a transfer: it
// processes records while it receives.
const transferTimeout = 30 * time.Second

// send sends a message of a transfer that is not the last.
func (c *stream) send(packet []byte) error {
	c.queue(packet)
	c.writeTimeout = transferTimeout
	if len(c.out) > maxUnsent && !c.flush() {
		return net.ErrClosed
	}
	return nil
}

// hasNextMessage reports whether the next message has arrived completely.
func (c *stream) hasNextMessage() bool {
	if c.in.Buffered() < prefixSize {
		return false
	}
	prefix, err := c.in.Peek(prefixSize)
	return err == nil && c.in.Buffered() >= prefixSize+int(binary.BigEndian.Uint16(prefix))
}

// prefixSize is the size of the length field before each message.
const prefixSize = 2

// flush sends the unsent replies. It reports false if the connection has failed.
func (c *stream) flush() bool {
	if len(c.out) == 0 {
		return true
	}

	timeout := max(c.writeTimeout, c.server.cfg.ReadTimeout)
	if err := c.conn.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
		return false
	}
	_, err := c.conn.Write(c.out) // one write, so that it takes few segments
	if err != nil {
		c.stats.errors.Add(1)
	}

	c.out = c.out[:0]
	if cap(c.out) > 2*maxUnsent {
		c.out = nil
	}
	return err == nil
}

// readMessage returns the next message, in b if it is large enough.
func (c *stream) readMessage(b []byte) (_ []byte, ok bool) {
	// The connection is idle, and may be evicted, until the first octet arrives.
	var prefix [prefixSize]byte
	if c.in.Buffered() == 0 {
		c.server.conns.setIdle(c.tracked, time.Now())
		ok = c.readFull(prefix[:1], c.server.cfg.IdleTimeout)
		c.server.conns.setIdle(c.tracked, time.Time{})
	} else {
		ok = c.readFull(prefix[:1], c.server.cfg.ReadTimeout)
	}
	if !ok || !c.readFull(prefix[1:], c.server.cfg.ReadTimeout) {
		return nil, false
	}

	size := int(binary.BigEndian.Uint16(prefix[:]))
	if cap(b) < size {
		b = make([]byte, size)
	}
	return b[:size], c.readFull(b[:size], c.server.cfg.ReadTimeout)
}

// readFull fills b within the time limit. Buffered data needs no system call.
func (c *stream) readFull(b []byte, limit time.Duration) bool {
	if c.in.Buffered() < len(b) && c.conn.SetReadDeadline(time.Now().Add(limit)) != nil {
		return false
	}
	_, err := io.ReadFull(c.in, b)
	return err == nil
}
