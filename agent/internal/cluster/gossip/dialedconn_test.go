package gossip

import (
	"cmp"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
)

// resetConn reports its error once and then EOF, as a socket does.
type resetConn struct {
	net.Conn
	err error
}

func (c *resetConn) Read([]byte) (int, error) {
	err := cmp.Or(c.err, io.EOF)
	c.err = nil
	return 0, err
}

// Watch distinguishes a firewall from the end of an agent by this error.
func TestDialedConnReportsReset(t *testing.T) {
	t.Parallel()
	for _, want := range []error{syscall.ECONNRESET, syscall.ETIMEDOUT, io.EOF} {
		if _, err := newDialedConn(&resetConn{err: want}).Read(make([]byte, 1)); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
