package check

import (
	"context"
	"encoding/binary"
	"errors"
	"io"

	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// HTTP/2 frames (RFC 9113): length in 3 bytes, type, flags, stream in 4 bytes.
const (
	h2Preface  = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	h2Settings = "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	h2Ping     = "\x00\x00\x08\x06\x00\x00\x00\x00\x00gossip h"

	h2TypePing   = 6
	h2TypeGoAway = 7
	h2Ack        = 1
	h2MaxFrame   = 16 << 10 // what a server may send to a client that has not allowed more
	h2MaxFrames  = 100      // until the answer
)

// probeH2 sends an HTTP/2 ping and waits for its answer.
func probeH2(ctx context.Context, c definition.Check) outcome {
	what := "HTTP/2 ping " + c.H2Ping
	cfg := tlsFor(c, c.H2PingUseTLS)
	if cfg != nil {
		cfg.NextProtos = []string{"h2"}
	}
	conn, err := dial(ctx, "tcp", c.H2Ping, c.Timeout, cfg)
	if err != nil {
		return failed(ctx, what, err)
	}
	defer conn.Close()

	if _, err := io.WriteString(conn, h2Preface+h2Settings+h2Ping); err != nil {
		return failed(ctx, what, err)
	}
	if err := awaitPing(conn); err != nil {
		return failed(ctx, what, err)
	}
	return passing("%s: Success", what)
}

// awaitPing skips HTTP/2 frames until the server acknowledges the ping, but at most h2MaxFrames.
func awaitPing(r io.Reader) error {
	var head [9]byte
	for range h2MaxFrames {
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return err
		}

		length := binary.BigEndian.Uint32(head[:]) >> 8 // the first 3 bytes
		kind := head[3]
		flags := head[4]
		switch {
		case length > h2MaxFrame:
			return errors.New("the server does not speak HTTP/2")
		case kind == h2TypePing && flags&h2Ack != 0:
			return nil
		case kind == h2TypeGoAway:
			return errors.New("the server closes the connection")
		}

		if _, err := io.CopyN(io.Discard, r, int64(length)); err != nil {
			return err
		}
	}
	return errors.New("no answer to the ping")
}
