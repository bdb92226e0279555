package httpserver

import (
	"bufio"
	"io"
	"log"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/access"
)

// writing is a Handler with the levels of echo.
type writing func(http.ResponseWriter)

func (writing) Level(r *http.Request) access.Level { return echo{}.Level(r) }

func (f writing) ServeHTTP(w http.ResponseWriter, _ *http.Request) { f(w) }

// sendOne starts a server in virtual time, and sends it one request. ended gets the result of answer.
func sendOne(t *testing.T, path string, answer func(http.ResponseWriter) error) (conn net.Conn, ended <-chan error) {
	g, err := access.New(access.Config{Secret: "s"})
	if err != nil {
		t.Fatal(err)
	}
	result := make(chan error, 1)
	handler := writing(func(w http.ResponseWriter) { result <- answer(w) })

	l := make(pipes)
	s := New(Config{Guard: g, MaxConns: 9, MaxClientConns: 9, Handlers: map[string]Handler{"/v1/": handler}, Log: log.New(io.Discard, "", 0)})
	go func() { _ = s.Serve(l, false) }()
	near, far := net.Pipe()
	t.Cleanup(func() {
		_ = near.Close()
		_ = s.Close()
	})

	l <- remote{far, 1}
	if _, err := io.WriteString(near, "GET "+path+"?token=s HTTP/1.1\r\nHost: a\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	return near, result
}

const largeAnswer = 1 << 20

func writeLarge(w http.ResponseWriter) error {
	_, err := w.Write(make([]byte, largeAnswer))
	return err
}

func TestClientThatDoesNotReadIsDropped(t *testing.T) {
	t.Parallel()
	stream := func(w http.ResponseWriter) error {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(10 * time.Second))
		return writeLarge(w)
	}
	for name, tt := range map[string]struct {
		path   string
		answer func(http.ResponseWriter) error
		within time.Duration
	}{
		"with a token":             {"/v1/x", writeLarge, time.Minute},
		"without a level":          {"/v1/public", writeLarge, time.Minute},
		"a stream keeps its limit": {"/v1/x", stream, 10 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			_, ended := sendOne(t, tt.path, tt.answer)
			if err := <-ended; err == nil || time.Since(start) > tt.within {
				t.Errorf("%s: got %v after %v", name, err, time.Since(start))
			}
		})
	}
}

// The time of a blocking query does not count, nor the time that a slow client needs in all.
func TestSlowReaderGetsALateAnswer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		conn, _ := sendOne(t, "/v1/x", func(w http.ResponseWriter) error {
			time.Sleep(10 * time.Minute)
			return writeLarge(w)
		})
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}

		const part = 32 << 10
		for read := 0; read < largeAnswer; read += part {
			time.Sleep(3 * time.Second)
			if _, err := io.CopyN(io.Discard, resp.Body, part); err != nil {
				t.Fatalf("after %d bytes: %v", read, err)
			}
		}
	})
}
