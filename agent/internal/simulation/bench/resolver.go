//go:build linux

package bench

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// resolver is a DNS client with one socket. Package dnsclient cannot ask from a network namespace, and
// it repeats lost questions. A socket for each question would delay the switch, which is in this process.
type resolver struct {
	conn    *net.UDPConn
	server  netip.AddrPort
	ids     atomic.Uint32
	waiting sync.Map // chan []byte by ID
}

// read passes replies to their questions until the socket is closed.
func (r *resolver) read() {
	reply := make([]byte, 512)
	for {
		n, err := r.conn.Read(reply)
		if err != nil {
			return
		}
		if waiting, ok := r.waiting.LoadAndDelete(binary.BigEndian.Uint16(reply)); ok {
			waiting.(chan []byte) <- slices.Clone(reply[:n])
		}
	}
}

// ask sends a query once, and returns the answer as text.
func (r *resolver) ask(query []byte) string {
	id := uint16(r.ids.Add(1)) //nolint:gosec // it wraps around
	replies := make(chan []byte, 1)
	r.waiting.Store(id, replies)
	defer r.waiting.Delete(id)

	packet := append(binary.BigEndian.AppendUint16(nil, id), query[2:]...) // the query with this ID
	if _, err := r.conn.WriteToUDPAddrPort(packet, r.server); err != nil {
		return err.Error()
	}
	select {
	case reply := <-replies:
		return dnsText(query, reply)
	case <-time.After(answerTime):
		return noAnswer
	}
}

const dnsHeader, nxdomain = 12, "NXDOMAIN"

// dnsQuestion returns a query for the A records of a name.
func dnsQuestion(name string) []byte {
	query := []byte{0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0} // the header: ID 1, no flags, one question
	for label := range strings.SplitSeq(name, ".") {
		query = append(append(query, byte(len(label))), label...) //nolint:gosec // constants
	}
	return append(query, 0, 0, 1, 0, 1) // the end of the name, type A, class IN
}

// dnsText returns the sorted addresses in the reply to a query, or why there are none.
// It expects only A records in the answer section.
func dnsText(query, reply []byte) string {
	if len(reply) < len(query) {
		return noAnswer
	}
	const noError, nameError = 0, 3
	if code := reply[3] & 15; code != noError && code != nameError {
		return fmt.Sprint("RCODE ", code)
	}

	// The reply repeats the header and the question, and then has the answers.
	var addrs []netip.Addr
	rest := reply[len(query):]
	answerCount := binary.BigEndian.Uint16(reply[6:dnsHeader])
	for range answerCount {
		const fixedFields, addrSize = 10, 4
		record := skipName(rest)
		if len(record) < fixedFields+addrSize {
			return noAnswer
		}
		addrs = append(addrs, netip.AddrFrom4([addrSize]byte(record[fixedFields:])))
		rest = record[fixedFields+addrSize:]
	}
	return addrText(addrs)
}

// skipName returns what follows the DNS name at the start of data, or nothing if the name is cut off.
func skipName(data []byte) []byte {
	for len(data) > 0 {
		switch {
		case data[0] == 0: // the empty label ends a name
			return data[1:]
		case data[0] >= 0xc0: // so does a compression pointer, which has two bytes
			return data[min(len(data), 2):]
		}
		data = data[min(len(data), 1+int(data[0])):]
	}
	return nil
}

func addrText(addrs []netip.Addr) string {
	if len(addrs) == 0 {
		return nxdomain
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return fmt.Sprint(addrs)
}
