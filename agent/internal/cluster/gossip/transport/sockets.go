package transport

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-metrics"
	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/x/errno"
)

const (
	// portTries is the number of attempts to find a port that is free for TCP and UDP.
	portTries = 10
	// maxPacket is the largest UDP packet there can be.
	maxPacket = 64 << 10
	// udpBuffer is the requested size of the kernel's receive buffer; the kernel may grant less.
	udpBuffer = 2 << 20
	// minPause and maxPause limit the wait after a failed accept, for example without free file
	// descriptors.
	minPause = 5 * time.Millisecond
	maxPause = time.Second
)

// Sockets provides UDP and TCP for memberlist. It differs from memberlist's own transport in two
// ways. Stopping it ends connection attempts, which memberlist makes with timeouts of up to 30 s
// and without a context. And a packet uses as much memory as it is long, not a new buffer of 64
// KiB, which halves the garbage collections of an idle agent.
type Sockets struct {
	tcp     *net.TCPListener
	udp     *net.UDPConn
	log     *log.Logger
	packets chan *memberlist.Packet
	streams chan net.Conn
	born    time.Time
	heard   atomic.Int64 // when the last packet came, in nanoseconds since born; 0 means never
	alive   context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	direct  func(from netip.AddrPort, packet []byte) bool
}

var _ memberlist.Transport = (*Sockets)(nil)

// Bind binds TCP and UDP to one port, and begins to receive. The kernel chooses the port if
// it is 0. direct, if not nil, gets each packet first, always in the same goroutine. The slice is
// valid during the call only. If direct returns false, the packet goes to memberlist.
func Bind(
	bindAddr string, bindPort int, logger *log.Logger, direct func(netip.AddrPort, []byte) bool,
) (*Sockets, error) {
	t := &Sockets{
		log:     logger,
		direct:  direct,
		packets: make(chan *memberlist.Packet),
		streams: make(chan net.Conn),
		born:    time.Now(),
	}

	// The port that the kernel chooses for TCP may be in use for UDP. Then try another one.
	err := t.listen(bindAddr, bindPort)
	for range portTries - 1 {
		if bindPort != 0 || !errno.IsAddrTaken(err) {
			break
		}
		err = t.listen(bindAddr, bindPort)
	}
	if err != nil {
		return nil, &BindError{Addr: net.JoinHostPort(bindAddr, fmt.Sprint(bindPort)), Err: err}
	}

	t.alive, t.cancel = context.WithCancel(context.Background())
	t.running.Go(t.accept)
	t.running.Go(t.receive)
	return t, nil
}

// listen binds a TCP port, and the UDP port with the same number.
func (t *Sockets) listen(bindAddr string, bindPort int) error {
	ip := net.ParseIP(bindAddr)
	if ip == nil {
		return fmt.Errorf("%q is not an IP address", bindAddr)
	}

	tcp, err := net.ListenTCP("tcp", &net.TCPAddr{IP: ip, Port: bindPort})
	if err != nil {
		return err
	}
	t.tcp = tcp

	udp, err := net.ListenUDP("udp", &net.UDPAddr{IP: ip, Port: t.Port()})
	if err != nil {
		_ = tcp.Close()
		return err
	}
	t.udp = udp

	// Some systems refuse a buffer that is too large, and others reduce it. Halve it until it is
	// accepted.
	for size := udpBuffer; size >= maxPacket; size /= 2 {
		if udp.SetReadBuffer(size) == nil {
			break
		}
	}
	return nil
}

// BindError means that the gossip address could not be bound.
type BindError struct {
	Addr string
	Err  error
}

func (e *BindError) Error() string {
	cause := e.Err
	if errno.IsAddrTaken(cause) {
		cause = fmt.Errorf("the address is taken by another program (%w)", errno.AddrInUse)
	}
	return fmt.Sprintf("cannot listen for gossip on %s: %v; choose another address with -bind", e.Addr, cause)
}

// Unwrap returns the cause, such as errno.AddrInUse.
func (e *BindError) Unwrap() error { return e.Err }

// Port returns the bound port, which is the same for UDP and TCP.
func (t *Sockets) Port() int { return t.tcp.Addr().(*net.TCPAddr).Port }

// FinalAdvertiseAddr returns the advertised address: the given one, or else the bound one.
func (t *Sockets) FinalAdvertiseAddr(host string, port int) (net.IP, int, error) {
	bound := t.tcp.Addr().(*net.TCPAddr)
	ip := bound.IP
	if host == "" {
		port = bound.Port
		if ip.IsUnspecified() {
			return nil, 0, errors.New("an agent that listens on all addresses needs an advertise address")
		}
	} else {
		ip = net.ParseIP(host)
		if ip == nil {
			return nil, 0, fmt.Errorf("the advertise address %q is not an IP address", host)
		}
	}

	if ip4 := ip.To4(); ip4 != nil {
		ip = ip4
	}
	return ip, port, nil
}

// WriteTo sends a packet and returns the time, from which the round-trip time is measured.
func (t *Sockets) WriteTo(packet []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return time.Time{}, err
	}
	_, err = t.udp.WriteToUDPAddrPort(packet, netip.AddrPortFrom(to.Addr().Unmap(), to.Port()))
	return time.Now(), err
}

// PacketCh returns the received packets.
func (t *Sockets) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh returns the accepted connections.
func (t *Sockets) StreamCh() <-chan net.Conn { return t.streams }

// receive reads UDP packets until Shutdown. It offers each to t.direct, and passes a copy to
// memberlist if that does not handle it.
func (t *Sockets) receive() {
	buf := make([]byte, maxPacket)
	count := receivedCount{last: t.born}
	for t.alive.Err() == nil {
		n, from, err := t.udp.ReadFromUDPAddrPort(buf)
		now := time.Now()
		if err != nil {
			t.failed("Error reading UDP packet", err, minPause)
			continue
		}
		if n == 0 {
			t.log.Printf("[ERR] memberlist: UDP packet too short (0 bytes) from=%s", from)
			continue
		}

		t.heard.Store(int64(now.Sub(t.born)))
		count.add(n, now)
		if t.direct != nil && t.direct(from, buf[:n]) {
			continue
		}

		packet := &memberlist.Packet{Buf: slices.Clone(buf[:n]), From: net.UDPAddrFromAddrPort(from), Timestamp: now}
		select {
		case t.packets <- packet:
		case <-t.alive.Done():
		}
	}
}

// countPause is the interval for counting received bytes. Counting each packet took a quarter of
// the time of receiving it.
const countPause = time.Second

// receivedCount is the metric memberlist.udp.received.
type receivedCount struct {
	bytes int       // not yet counted
	last  time.Time // when they were counted last
}

func (c *receivedCount) add(bytes int, now time.Time) {
	c.bytes += bytes
	if now.Sub(c.last) >= countPause {
		metrics.IncrCounter([]string{"memberlist", "udp", "received"}, float32(c.bytes))
		c.bytes = 0
		c.last = now
	}
}

// LastPacket returns when the last packet arrived; the zero time means never.
func (t *Sockets) LastPacket() time.Time {
	if d := t.heard.Load(); d != 0 {
		return t.born.Add(time.Duration(d))
	}
	return time.Time{}
}

func (t *Sockets) accept() {
	pause := minPause
	for t.alive.Err() == nil {
		conn, err := t.tcp.AcceptTCP()
		if err != nil {
			t.failed("Error accepting TCP connection", err, pause)
			pause = min(2*pause, maxPause)
			continue
		}
		pause = minPause
		select {
		case t.streams <- conn:
		case <-t.alive.Done():
			_ = conn.Close()
		}
	}
}

// failed logs an error, except during a shutdown, and waits a little.
func (t *Sockets) failed(what string, err error, pause time.Duration) {
	if t.alive.Err() != nil {
		return
	}
	t.log.Printf("[ERR] memberlist: %s: %v", what, err)
	select {
	case <-time.After(pause):
	case <-t.alive.Done():
	}
}

// DialTimeout connects to a peer. Shutdown ends the attempt.
func (t *Sockets) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(t.alive, timeout)
	defer cancel()
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c := &outbound{Conn: conn}
	c.unwatch = context.AfterFunc(t.alive, func() { _ = conn.Close() })
	return c, nil
}

// Shutdown closes the listeners and every outbound connection, and waits. It may be called again.
func (t *Sockets) Shutdown() error {
	t.cancel()
	_ = t.tcp.Close()
	_ = t.udp.Close()
	t.running.Wait()
	return nil
}

// outbound is a connection that Shutdown closes.
type outbound struct {
	net.Conn
	unwatch func() bool
}

func (c *outbound) Close() error {
	c.unwatch()
	return c.Conn.Close()
}
