package httpserver

import (
	"net"
	"net/http"
	"sync"
)

// net/http sends a long answer in two system calls: its full buffer, and then the rest. The types in
// this file combine them into one, because the kernel takes most of the time of such a request.

const bufferSize = 4 << 10 // of net/http

var buffers = sync.Pool{New: func() any { return new([bufferSize]byte) }}

type batchListener struct{ net.Listener }

func (l batchListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if tcp, ok := nc.(*net.TCPConn); ok {
		return &batchConn{TCPConn: tcp}, nil
	}
	return nc, err
}

// batchConn delays writes that fit into held, which has room only during batchWriter.Write.
type batchConn struct {
	*net.TCPConn
	held []byte
}

func (c *batchConn) Write(p []byte) (int, error) {
	if len(p) <= cap(c.held)-len(c.held) {
		c.held = append(c.held, p...)
		return len(p), nil
	}
	if len(c.held) == 0 {
		return c.TCPConn.Write(p)
	}
	held := c.held
	c.held = nil
	n, err := (&net.Buffers{held, p}).WriteTo(c.TCPConn)
	return max(0, int(n)-len(held)), err
}

type batchWriter struct {
	http.ResponseWriter
	conn *batchConn
}

func (w batchWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w batchWriter) Write(p []byte) (int, error) {
	buffer := buffers.Get().(*[bufferSize]byte)
	defer buffers.Put(buffer)
	w.conn.held = buffer[:0]
	n, err := w.ResponseWriter.Write(p)
	if len(w.conn.held) > 0 && err == nil {
		_, err = w.conn.TCPConn.Write(w.conn.held)
	}
	w.conn.held = nil
	return n, err
}

// NetConn returns the connection of the system.
func (c *batchConn) NetConn() net.Conn { return c.TCPConn }
