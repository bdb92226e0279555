package gossip

import (
	"bytes"
	"compress/lzw"
	"encoding/binary"
	"net"
	"slices"
	"sync"
)

// Message types of memberlist (Serf reference 1.2).
const (
	pushPullMessage = 6
	compressMessage = 9
	encryptMessage  = 10
)

// compressedConn compresses exchanges of state in memberlist's format. memberlist's own setting
// applies to all messages, but packets seldom become shorter, and each attempt allocates 100 kB of
// tables: half of the agent's processor time when many packets are sent.
type compressedConn struct {
	net.Conn
	keyring *Keyring // may be nil
	label   string
}

// Write sends one message of memberlist, or a label.
func (s compressedConn) Write(p []byte) (int, error) {
	if _, err := s.Conn.Write(s.shorten(p)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// shorten compresses an exchange of state. If memberlist has encrypted it, it is decrypted first, and
// encrypted again with a new nonce.
func (s compressedConn) shorten(msg []byte) []byte {
	switch {
	case len(msg) > 0 && msg[0] == pushPullMessage:
		return compress(msg)
	case len(msg) < streamHead || msg[0] != encryptMessage:
		return msg
	}

	plain, ok := s.keyring.decrypt(nil, msg[streamHead:], slices.Concat(msg[:streamHead], []byte(s.label)))
	if !ok || plain[0] != pushPullMessage {
		return msg
	}

	plain = compress(plain)
	size := uint32(len(plain) + cryptOverhead) //nolint:gosec // far below 4 GiB
	head := binary.BigEndian.AppendUint32([]byte{encryptMessage}, size)
	return s.keyring.encrypt(head, plain, slices.Concat(head, []byte(s.label)))
}

var lzwWriters = sync.Pool{New: func() any { return lzw.NewWriter(nil, lzw.LSB, 8) }}

// compress encodes {"Algo": 0, "Buf": msg} as memberlist does, with msg compressed.
func compress(msg []byte) []byte {
	const head = "\x82\xa4Algo\x00\xa3Buf\xdb" // a map of two; the last byte begins text with a length of 32 bits
	var out bytes.Buffer
	out.Grow(len(msg) / 2)
	out.WriteByte(compressMessage)
	out.WriteString(head)
	out.Write(make([]byte, 4)) // the length, which is filled in below

	w := lzwWriters.Get().(*lzw.Writer)
	defer lzwWriters.Put(w)
	w.Reset(&out, lzw.LSB, 8)
	_, _ = w.Write(msg) // a buffer takes everything
	_ = w.Close()

	start := 1 + len(head)
	binary.BigEndian.PutUint32(out.Bytes()[start:], uint32(out.Len()-start-4)) //nolint:gosec // far below 4 GiB
	return out.Bytes()
}
