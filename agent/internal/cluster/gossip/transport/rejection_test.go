package transport

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/gossip/mlprivate"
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
		if _, err := WithRejection(&resetConn{err: want}).Read(make([]byte, 1)); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func FuzzReadRefusal(f *testing.F) {
	f.Add(mlprivate.ErrorMessage(mismatch + "that member belongs to cluster \"x\""))
	f.Add(mlprivate.ErrorMessage(mismatch)[:12])
	f.Add([]byte("\x0d\x81\xa5Error\xda\xff\xff" + mismatch))
	f.Add([]byte("\x0d\x81\xa5Error\xda\x00\x03" + mismatch)) // the text ends within the prefix
	f.Fuzz(func(t *testing.T, data []byte) {
		c := WithRejection(pipeEnd{bytes.NewReader(data)})
		got, err := io.ReadAll(c)
		if r, ok := errors.AsType[rejection](err); ok {
			if len(got) > 0 || !strings.HasPrefix(string(r), mismatch) {
				t.Errorf("refused with %q after %q", r, got)
			}
			return
		}
		if err != nil || !bytes.Equal(got, data) {
			t.Errorf("got %q, %v, want %q", got, err, data)
		}
	})
}

// pipeEnd is a connection that can only be read.
type pipeEnd struct{ io.Reader }

func (pipeEnd) Write([]byte) (int, error)        { return 0, io.ErrClosedPipe }
func (pipeEnd) Close() error                     { return nil }
func (pipeEnd) LocalAddr() net.Addr              { return nil }
func (pipeEnd) RemoteAddr() net.Addr             { return nil }
func (pipeEnd) SetDeadline(time.Time) error      { return nil }
func (pipeEnd) SetReadDeadline(time.Time) error  { return nil }
func (pipeEnd) SetWriteDeadline(time.Time) error { return nil }
