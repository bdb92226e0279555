// Package ports finds out whether another program has an address, and when the agent may take it over.
package ports

import (
	"net"
	"time"

	"github.com/gossip/gossip/agent/x/errno"
)

const (
	// Interval is the time between two tests of an address that another program has had.
	Interval = time.Second
	// Grace is how long such an address must stay free before the agent takes it. Otherwise Consul
	// would lose its port in a restart, and could not start again.
	Grace = 15 * time.Second
)

// TakenTCP reports whether another socket keeps this process from listening on a TCP address.
func TakenTCP(addr string) bool {
	l, err := net.Listen("tcp", addr)
	if err == nil {
		_ = l.Close()
	}
	return errno.IsAddrTaken(err)
}

// Taken is TakenTCP for an address that is needed for both TCP and UDP.
func Taken(addr string) bool {
	conn, err := net.ListenPacket("udp", addr)
	if err == nil {
		_ = conn.Close()
	}
	return errno.IsAddrTaken(err) || TakenTCP(addr)
}

// Vacancy follows the tests of an address that another program has had. The zero value is ready for use.
type Vacancy struct {
	since time.Time // of the first test that has found it free; zero while it is taken
}

// Observe records the result of a test, and reports whether the agent may take the address.
func (v *Vacancy) Observe(now time.Time, taken bool) (mayTake bool) {
	if taken {
		v.since = time.Time{}
		return false
	}
	if v.since.IsZero() {
		v.since = now
	}
	return now.Sub(v.since) >= Grace
}
