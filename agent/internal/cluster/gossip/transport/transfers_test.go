package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// memberlist writes a user message without a deadline.
func TestWriteWithoutDeadline(t *testing.T) {
	t.Parallel()
	const size = 2 << 20
	for name, tt := range map[string]struct {
		reads int // bytes that the peer reads at 4 KiB/s, before it stops
		want  error
	}{
		"the slowest link":      {reads: size},
		"a frozen peer":         {want: os.ErrDeadlineExceeded},
		"a peer freezes midway": {reads: size / 2, want: os.ErrDeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				near, far := net.Pipe()
				conn := new(transfers).follow(t.Context(), near)
				defer conn.Close()
				written := make(chan error, 1)
				go func() {
					_, err := conn.Write(make([]byte, size))
					written <- err
				}()

				buf := make([]byte, 4<<10)
				_ = far.SetDeadline(time.Now().Add(time.Hour))
				for read := 0; read < tt.reads; read += len(buf) {
					time.Sleep(time.Second)
					if _, err := io.ReadFull(far, buf); err != nil {
						t.Fatalf("after %d bytes: %v", read, err)
					}
				}
				select {
				case err := <-written:
					if !errors.Is(err, tt.want) {
						t.Errorf("got %v, want %v", err, tt.want)
					}
				case <-time.After(61 * time.Second):
					t.Error("the write still waits")
				}
			})
		})
	}
}

// A watch connection writes one byte, and then waits in a read for as long as its peer runs.
func TestIdleConnectionStaysOpen(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		conn := new(transfers).follow(t.Context(), near)
		go func() {
			_, _ = far.Read(make([]byte, 1))
			time.Sleep(time.Hour)
			far.Close()
		}()
		if _, err := conn.Write([]byte{watchType}); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("got %v, want the end of the connection", err)
		}
	})
}
