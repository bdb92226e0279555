// Package loopback finds free addresses for programs in tests. Use it for programs that cannot bind
// port 0, or that must return to the same port after a restart.
//
// It does not import the agent, so that tests of all packages can use it.
package loopback

import (
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/x/errno"
)

// The ports are below the range that systems use for outgoing connections and for port 0 (32768 and
// above). So a free port stays free until the program binds it.
const firstPort, ports = 20000, 12000

// claims is the address at which a process binds each port that FreeAddr returned, so that other
// processes do not return the same port. Only Linux accepts this address. On other systems, two
// processes may return the same port.
const claims = "127.254.254.254"

// given contains the ports that FreeAddr has returned.
var given sync.Map

// Host returns a random address of 127.0.0.0/8 on Linux, and 127.0.0.1 on other systems.
func Host() string {
	if runtime.GOOS != "linux" {
		return "127.0.0.1"
	}
	ip := [4]byte{127, byte(1 + rand.IntN(254)), byte(rand.IntN(256)), byte(1 + rand.IntN(254))}
	return netip.AddrFrom4(ip).String()
}

// FreeAddr returns host:port with a free TCP port. host must be an address of this machine. While
// this process runs, no port is returned twice, neither by this process nor by others. Safe for
// concurrent use.
func FreeAddr(host string) (string, error) {
	for range 100 {
		port := strconv.Itoa(firstPort + rand.IntN(ports))
		if _, taken := given.LoadOrStore(port, true); taken {
			continue
		}

		// Claim the port, so that other test processes skip it.
		claim, err := net.ListenPacket("udp", net.JoinHostPort(claims, port))
		if errors.Is(err, errno.AddrInUse) {
			continue
		}
		given.Store(port, claim) // keeps the socket open

		// The port is free if a connection to it fails. A test by listening would be unsafe: a child
		// process that starts meanwhile would inherit the listener, and block the port for a moment.
		addr := net.JoinHostPort(host, port)
		conn, err := net.DialTimeout("tcp", addr, time.Second)
		if err != nil {
			return addr, nil //nolint:nilerr // no program listens there
		}
		_ = conn.Close()
	}
	return "", errors.New("no free port from 20000 to 31999 on " + host)
}

// Addr returns a free port on a random loopback address. It fails the test if there is none.
func Addr(t testing.TB) string {
	t.Helper()
	addr, err := FreeAddr(Host())
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

// Rebind calls bind. While the address is in use, it retries for up to 30 seconds: a child process
// that was just started may have inherited the closed socket, and keeps the port in use for a
// moment.
func Rebind(bind func() error) error {
	limit := time.Now().Add(30 * time.Second)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		err := bind()
		if !errors.Is(err, errno.AddrInUse) || time.Now().After(limit) {
			return err
		}
		<-tick.C
	}
}
