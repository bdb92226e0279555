package client

import (
	"errors"
	"fmt"
	"io"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/frame"
)

// read receives answers and records until the connection is closed. Then it ends all pending
// requests.
func (c *Client) read() {
	err := c.readAll()
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("%w: the agent at %s hung up", ErrClosed, c.addr)
	} else {
		err = fmt.Errorf("%w: reading from the agent at %s: %w", ErrClosed, c.addr, err)
	}
	c.fail(err)

	c.mu.Lock()
	left := c.pending
	c.pending = nil
	err = c.err
	c.mu.Unlock()
	for _, p := range left {
		p.fail(err)
	}
}

// fail ends a pending request, because the connection was closed.
func (p *pending) fail(err error) {
	closedByCaller := err == ErrClosed //nolint:errorlint // all causes except Close wrap it
	if !p.answered && p.command == api.CommandMembersFiltered && !closedByCaller {
		err = fmt.Errorf("%w without an answer, as Serf does on an invalid regular expression", err)
	}
	if !p.answered {
		p.reply <- reply{err: fmt.Errorf("%s: %w", p.command, err)}
	}
	if p.sink != nil {
		p.sink.end(err)
	}
}

// bodyLimit returns the maximum size of the answer to a request, and of each of its records. The
// exports of another site keep the lower limit, because this site does not trust their source.
func (p *pending) bodyLimit() int {
	_, isWatcher := p.sink.(*replica)
	if isWatcher || p.command == api.CommandMembers || p.command == api.CommandMembersFiltered {
		return maxCatalog
	}
	return maxBody
}

// readAll passes each message of the agent to the request with its sequence number, until reading
// fails. A message is a header and perhaps a body. The header does not say whether a body follows:
// that depends on the request.
func (c *Client) readAll() error {
	in := frame.NewReader(c.conn)
	header, err := in.Next(nil, maxHeader)
	if err != nil {
		return err
	}

	var body []byte // reused for each message, as header is
	for {
		var h api.ResponseHeader
		if err := frame.Decode(header, &h); err != nil {
			return err
		}

		c.mu.Lock()
		p := c.pending[h.Seq]
		c.mu.Unlock()

		haveNextHeader := false
		switch {
		case p == nil:
			// A record of a stream that was closed here, but that the agent still sent. The next
			// value shows whether the header has a body.
			if body, err = in.Next(body, maxBody); err != nil {
				return err
			}
			if looksLikeHeader(body) {
				// It had none, and this value begins the next message.
				header, body = body, header
				haveNextHeader = true
			}
		case p.answered:
			// A record of an open stream.
			if body, err = in.Next(body, p.bodyLimit()); err != nil {
				return err
			}
			last := p.sink.record(body)
			if last {
				c.forget(h.Seq)
				p.sink.end(nil)
			}
		default:
			// The answer to a request.
			if err := c.answer(in, h, p); err != nil {
				return err
			}
		}

		if cap(body) > maxHeader { // do not keep the largest message in memory
			body = nil
		}
		if !haveNextHeader {
			if header, err = in.Next(header, maxHeader); err != nil {
				return err
			}
		}
	}
}

// answer reads the body that follows the header h, if any, and passes the response on to the
// request p. An error of the agent is part of that response. answer itself returns an error only if
// reading from the connection fails.
func (c *Client) answer(in *frame.Reader, h api.ResponseHeader, p *pending) error {
	var r reply
	if h.Error != "" {
		r.err = &RemoteError{Command: p.command, Message: h.Error, Detail: h.Detail}
	}

	if p.expectsBody && !bodyless(h.Error) {
		body, readErr := in.Next(nil, p.bodyLimit())
		if readErr != nil {
			// The agent may close the connection after it has sent an error. The request still gets that.
			if h.Error != "" {
				c.forget(h.Seq)
				p.reply <- r
			}
			return readErr
		}
		r.body = body
	}

	p.answered = true
	if p.onAnswer != nil {
		p.onAnswer()
	}
	// The request stays pending only if it opens a stream (it has a sink), and the agent accepts it.
	if p.sink == nil || r.err != nil {
		c.forget(h.Seq)
	}
	p.reply <- r
	return nil
}

func (c *Client) forget(seq uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.pending, seq)
}

// bodyless reports whether no body follows an error, whatever the command (Serf reference 4.1).
func bodyless(message string) bool {
	switch api.ProtocolError(message) {
	case api.ErrAuthRequired, api.ErrHandshakeRequired, api.ErrUnsupportedCommand:
		return true
	}
	return false
}

// looksLikeHeader reports whether a value is a response header. No body has these two keys.
func looksLikeHeader(value []byte) bool {
	const mapOfTwo = 0x82 // the first byte of a msgpack map with two keys
	if value[0] != mapOfTwo {
		return false
	}

	var h struct {
		Error *string
		Seq   *uint64
	}
	err := frame.Decode(value, &h)
	return err == nil && h.Error != nil && h.Seq != nil
}
