package transport

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"
)

// memberlist gives a connection a fixed time, so a long message would never pass a slow link. Instead,
// each progressSize bytes give it progressTime from then on. memberlist limits the size of messages.
const (
	progressSize = 4 << 10
	progressTime = 10 * time.Second
	writeSize    = 64 << 10 // a write shows its progress only when it returns
)

// writeTime limits each write of writeSize bytes on a connection without a deadline, such as that of a
// user message. At 4 KiB/s such a write takes 16 s, and the kernel lets a blocked writer continue only
// when a third of its buffer is free.
const writeTime = time.Minute

// transfers has the open connections that have carried progressSize bytes. Safe for concurrent use.
type transfers struct {
	open sync.Map // the keys are of type *transfer
}

// follow returns a connection whose deadline moves with its progress, until alive ends.
func (t *transfers) follow(alive context.Context, conn net.Conn) net.Conn {
	return &transfer{Conn: conn, all: t, alive: alive, began: time.Now()}
}

// Receiving reports whether a long message is arriving that has begun between two times.
func (b *LabelFilter) Receiving(from, to time.Time) bool {
	for key := range b.transfers.open.Range {
		if began := key.(*transfer).began; !began.Before(from) && !began.After(to) {
			return true
		}
	}
	return false
}

// transfer is a connection whose deadline moves while it carries data.
type transfer struct {
	net.Conn
	all   *transfers
	alive context.Context
	began time.Time

	mu       sync.Mutex
	deadline time.Time // zero if there is none, or after Close
	bytes    int       // since the last progress
}

func (c *transfer) SetDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = t
	return c.Conn.SetDeadline(t)
}

func (c *transfer) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.carried(n)
	return n, err
}

func (c *transfer) Write(p []byte) (written int, _ error) {
	for part := range slices.Chunk(p, writeSize) {
		c.limitWrite()
		n, err := c.Conn.Write(part)
		written += n
		if err != nil {
			return written, err
		}
		if n == writeSize { // a shorter write proves nothing: the kernel buffers it even if the peer is gone
			c.carried(n)
		}
	}
	return written, nil
}

// limitWrite gives the next write writeTime, unless the connection has a deadline. Otherwise a peer
// that has stopped reading would block it until TCP gives up, which takes 15 minutes, or for ever.
func (c *transfer) limitWrite() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.deadline.IsZero() {
		_ = c.SetWriteDeadline(time.Now().Add(writeTime)) // if that fails, so does the write
	}
}

// carried counts n bytes, and extends the deadline after each progressSize of them.
func (c *transfer) carried(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytes += n
	if c.bytes < progressSize || c.deadline.IsZero() || c.alive.Err() != nil {
		return
	}
	c.bytes = 0
	c.all.open.Store(c, nil)
	if next := time.Now().Add(progressTime); next.After(c.deadline) {
		c.deadline = next
		_ = c.Conn.SetDeadline(next) // the next read or write fails, too
	}
}

func (c *transfer) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = time.Time{}
	c.all.open.Delete(c)
	return c.Conn.Close()
}
