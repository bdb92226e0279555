package gossip

import (
	"bytes"
	"compress/lzw"
	"encoding/binary"
	"net"
	"sync"
)

// Message types of memberlist (Serf reference 1.2).
const (
	pushPullMessage = 6
	compressMessage = 9
)

// compressedConn compresses exchanges of state in memberlist's format. memberlist's own setting
// applies to all messages, but packets seldom become shorter, and each attempt allocates 100 kB of
// tables: half of the agent's processor time when many packets are sent.
type compressedConn struct{ net.Conn }

// Write sends one message of memberlist, or a label.
func (s compressedConn) Write(p []byte) (int, error) {
	if len(p) == 0 || p[0] != pushPullMessage {
		return s.Conn.Write(p)
	}
	if _, err := s.Conn.Write(compress(p)); err != nil {
		return 0, err
	}
	return len(p), nil
}

var lzwWriters = sync.Pool{New: func() any { return lzw.NewWriter(nil, lzw.LSB, 8) }}

// compress encodes {"Algo": 0, "Buf": msg} as memberlist does, with msg compressed.
func compress(msg []byte) []byte {
	const head = "\x82\xa4Algo\x00\xa3Buf\xdb" // a map of two; the last byte begins text with a length of 32 bits
	var out bytes.Buffer
	out.Grow(len(msg) / 2)
	out.WriteByte(compressMessage)
	out.WriteString(head)
	out.Write(make([]byte, 4))
	w := lzwWriters.Get().(*lzw.Writer)
	defer lzwWriters.Put(w)
	w.Reset(&out, lzw.LSB, 8)
	_, _ = w.Write(msg) // a buffer takes everything
	_ = w.Close()
	start := 1 + len(head)
	binary.BigEndian.PutUint32(out.Bytes()[start:], uint32(out.Len()-start-4)) //nolint:gosec // far below 4 GiB
	return out.Bytes()
}
