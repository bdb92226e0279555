package docker

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"time"
)

const (
	// listTimeout replaces AnswerTimeout for a list, whose time grows with the number of containers.
	listTimeout = 30 * time.Second

	// maxIdle is how many connections stay open between requests.
	maxIdle = 2
	// dialPause is how long a request waits for a busy connection before it opens another. So a quick
	// daemon gets few connections, even for a thousand requests at once.
	dialPause = 10 * time.Millisecond
)

// Pool sends concurrent requests. Each has a connection for itself, so one that hangs delays no other.
type Pool struct {
	dial    Dial
	idle    chan *Client
	dialing chan struct{} // full while a request opens a connection
}

// NewPool returns a pool without connections. Its calls of dial do not overlap.
func NewPool(dial Dial) *Pool {
	return &Pool{dial: dial, idle: make(chan *Client, maxIdle), dialing: make(chan struct{}, 1)}
}

// Close closes the idle connections. The pool stays usable.
func (p *Pool) Close() {
	for {
		select {
		case c := <-p.idle:
			c.Close()
		default:
			return
		}
	}
}

// Get returns the one JSON value of an answer.
func (p *Pool) Get[T any](ctx context.Context, path string) (value T, err error) {
	err = p.request(ctx, path, AnswerTimeout, func(r *http.Response) error {
		return json.NewDecoder(io.LimitReader(r.Body, maxAnswer)).Decode(&value)
	})
	return value, err
}

// List passes on the elements of a JSON array as they arrive. Only the size of each element is limited.
func (p *Pool) List[T any](ctx context.Context, path string, use func(T)) error {
	return p.request(ctx, path, listTimeout, func(r *http.Response) error {
		body := &io.LimitedReader{R: r.Body, N: maxAnswer}
		elements := json.NewDecoder(body)
		if first, err := elements.Token(); err != nil || first != json.Delim('[') {
			return errors.Join(errors.New("the answer is no list"), err)
		}

		for elements.More() {
			var element T
			if err := elements.Decode(&element); err != nil {
				return err
			}
			use(element)
			body.N = maxAnswer
		}
		_, err := elements.Token() // a list that is cut short has no closing bracket
		return err
	})
}

// request sends a request. The daemon may have closed an idle connection, as Podman does after ten
// seconds. So if that gives no answer, the request is repeated once, on a new connection.
func (p *Pool) request(ctx context.Context, path string, timeout time.Duration, read func(*http.Response) error) error {
	c, reused, err := p.connection(ctx, p.idle)
	if err != nil {
		return err
	}
	err = p.send(ctx, c, path, timeout, read)

	_, unanswered := errors.AsType[noAnswerError](err)
	if !reused || !unanswered || errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	p.Close() // the others have been idle for as long
	if c, _, err = p.connection(ctx, nil); err != nil {
		return err
	}
	return p.send(ctx, c, path, timeout, read)
}

// send uses a connection, and then keeps or closes it.
func (p *Pool) send(ctx context.Context, c *Client, path string, timeout time.Duration, read func(*http.Response) error) error {
	err := c.request(ctx, path, timeout, read)
	if err != nil && !errors.Is(err, ErrNotFound) {
		c.Close()
		return err
	}

	select {
	case p.idle <- c:
	default:
		c.Close()
	}
	return err
}

// connection returns one of the idle connections, or else a new one. idle may be nil.
func (p *Pool) connection(ctx context.Context, idle <-chan *Client) (c *Client, reused bool, err error) {
	select {
	case c := <-idle:
		return c, true, nil
	case <-ctx.Done():
		return nil, false, ctx.Err()
	case p.dialing <- struct{}{}:
		defer func() { <-p.dialing }()
	}

	select {
	case c := <-idle:
		return c, true, nil
	case <-time.After(dialPause):
	}

	c = NewClient(p.dial)
	if err := c.Connect(ctx); err != nil {
		c.Close()
		return nil, false, err
	}
	return c, false, nil
}
