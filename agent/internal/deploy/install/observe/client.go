package observe

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// maxAnswer limits each answer of Docker, in bytes.
const maxAnswer = 16 << 20

var errNotFound = errors.New("not found")

// dockerClient uses Docker's HTTP API over one connection, because each new one needs checkActivation.
type dockerClient struct {
	dial    func(context.Context) (net.Conn, error)
	conn    net.Conn
	reader  *bufio.Reader
	version string // the prefix of paths
}

// connect opens the connection, and adopts the daemon's version of the API, because no fixed
// version suits both old and new daemons.
func (c *dockerClient) connect(ctx context.Context) error {
	conn, err := c.dial(ctx)
	if err != nil {
		return err
	}
	c.conn = conn
	c.reader = bufio.NewReader(conn)
	c.version = ""
	return c.request(ctx, "/_ping", func(r *http.Response) error {
		c.version = "/v" + r.Header.Get("Api-Version")
		return nil
	})
}

func (c *dockerClient) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// request sends a GET, and passes a successful response to read. If ctx ends, it closes the
// connection.
func (c *dockerClient) request(ctx context.Context, path string, read func(*http.Response) error) error {
	conn := c.conn
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()

	_ = conn.SetDeadline(time.Now().Add(answerTimeout))
	if _, err := fmt.Fprintf(conn, "GET %s%s HTTP/1.1\r\nHost: docker\r\n\r\n", c.version, path); err != nil {
		return err
	}
	r, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return err
	}
	defer r.Body.Close()

	switch r.StatusCode {
	case http.StatusOK:
		return read(r)
	case http.StatusNotFound:
		return errNotFound
	}
	return errors.New(r.Status)
}

// get returns the JSON values of an answer.
func get[T any](ctx context.Context, c *dockerClient, path string) (list []T, err error) {
	err = c.request(ctx, path, func(r *http.Response) error {
		values := json.NewDecoder(io.LimitReader(r.Body, maxAnswer))
		for {
			var v T
			if err := values.Decode(&v); errors.Is(err, io.EOF) {
				return nil
			} else if err != nil {
				return err
			}
			list = append(list, v)
		}
	})
	return list, err
}
