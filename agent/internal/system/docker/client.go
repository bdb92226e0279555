// Package docker reads from the Docker daemon of this host, and never starts one that was stopped.
// Access to Docker equals root, so the agent does not use this package.
package docker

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

// AnswerTimeout limits the wait for each answer of Docker or systemd.
const AnswerTimeout = 3 * time.Second

// maxAnswer limits each answer of Docker, in bytes.
const maxAnswer = 16 << 20

// ErrNotFound means that Docker has no such object. The connection stays usable.
var ErrNotFound = errors.New("not found")

// noAnswerError is the failure of a request before the daemon has begun to answer.
type noAnswerError struct{ error }

func (e noAnswerError) Unwrap() error { return e.error }

// Dial connects to a daemon.
type Dial func(context.Context) (net.Conn, error)

// Client uses Docker's HTTP API over one connection, because each new one needs checkActivation.
// It is not safe for concurrent use.
type Client struct {
	dial    Dial
	conn    net.Conn
	reader  *bufio.Reader
	version string // the prefix of paths
}

// NewClient returns a client that is not connected yet.
func NewClient(dial Dial) *Client { return &Client{dial: dial} }

// Connect opens the connection, and adopts the daemon's version of the API, because no fixed
// version suits both old and new daemons.
func (c *Client) Connect(ctx context.Context) error {
	conn, err := c.dial(ctx)
	if err != nil {
		return err
	}
	c.conn = conn
	c.reader = bufio.NewReader(conn)
	c.version = ""
	return c.request(ctx, "/_ping", AnswerTimeout, func(r *http.Response) error {
		c.version = "/v" + r.Header.Get("Api-Version")
		return nil
	})
}

// Connected reports whether Connect has opened a connection since the last Close.
func (c *Client) Connected() bool { return c.conn != nil }

// Close closes the connection, if there is one. Call it after each error but ErrNotFound.
func (c *Client) Close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// request sends a GET, and passes a successful response to read. If ctx ends, it closes the
// connection.
func (c *Client) request(ctx context.Context, path string, timeout time.Duration, read func(*http.Response) error) error {
	conn := c.conn
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()

	_ = conn.SetDeadline(time.Now().Add(timeout))
	if _, err := fmt.Fprintf(conn, "GET %s%s HTTP/1.1\r\nHost: docker\r\n\r\n", c.version, path); err != nil {
		return noAnswerError{err}
	}
	r, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return noAnswerError{err}
	}
	defer r.Body.Close()

	switch r.StatusCode {
	case http.StatusOK:
		return read(r)
	case http.StatusNotFound:
		return ErrNotFound
	}
	return errors.New(r.Status)
}

// Each passes on the JSON values of an answer as they arrive. The client must be connected.
func Each[T any](ctx context.Context, c *Client, path string, use func(T)) error {
	return c.request(ctx, path, AnswerTimeout, func(r *http.Response) error {
		values := json.NewDecoder(io.LimitReader(r.Body, maxAnswer))
		for {
			var v T
			if err := values.Decode(&v); errors.Is(err, io.EOF) {
				return nil
			} else if err != nil {
				return err
			}
			use(v)
		}
	})
}

// Get returns the JSON values of an answer. The client must be connected.
func Get[T any](ctx context.Context, c *Client, path string) (list []T, err error) {
	err = Each(ctx, c, path, func(v T) { list = append(list, v) })
	return list, err
}
