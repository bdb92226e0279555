package frontend

import (
	"errors"
	"net"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/access"
)

// Embedder is the program that embeds the agent. It may do everything.
var Embedder = access.Caller{Name: "embedding program", Level: access.Operate}

// DialRPC returns an RPC connection inside the process, whose caller is Embedder.
func (f *Frontend) DialRPC() (net.Conn, error) {
	if f.inProcess == nil {
		return nil, errors.New("the agent has not been started")
	}
	clientEnd, serverEnd := net.Pipe()
	f.inProcess.ServeConn(serverEnd)
	return &bufferedPipe{Conn: clientEnd}, nil
}

// bufferedPipe is an end of a net.Pipe whose writes do not wait for the reader. The server reads no
// request while it works on a slow one. Without a buffer, the next call could not be cancelled, and
// its write would time out and close the connection.
type bufferedPipe struct {
	net.Conn

	mu       sync.Mutex
	unsent   []byte
	flushing bool // the goroutine of flush is running
}

// Write never fails. The reader of the connection notices that it is closed.
func (p *bufferedPipe) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unsent = append(p.unsent, b...)
	if !p.flushing {
		p.flushing = true
		go p.flush()
	}
	return len(b), nil
}

// SetWriteDeadline does nothing, because Write does not wait.
func (p *bufferedPipe) SetWriteDeadline(time.Time) error { return nil }

// flush writes to the pipe until the buffer is empty. Closing either end of the pipe unblocks it.
func (p *bufferedPipe) flush() {
	for {
		p.mu.Lock()
		b := p.unsent
		p.unsent = nil
		p.flushing = len(b) > 0
		p.mu.Unlock()

		if len(b) == 0 {
			return
		}
		_, _ = p.Conn.Write(b)
	}
}
