// Package netns is a network of test hosts on one machine, for tests and measurements with real
// programs. Each host is a network namespace. A switch in this process connects them, and can drop
// or delay packets. The package needs Linux, root and /dev/net/tun. The network is not visible from
// outside.
package netns

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// MaxHosts is the maximum number of hosts.
const MaxHosts = 1000

// mtu is the maximum size of a packet, as on Ethernet.
const mtu = 1500

// ErrNotAllowed means that this process cannot create the network. Errors of New wrap it.
var ErrNotAllowed = errors.New("needs root and /dev/net/tun")

// Net is a network of hosts. Safe for concurrent use.
type Net struct {
	hosts   []*host
	loss    atomic.Uint64 // share of lost packets, times 2^63
	split   atomic.Int64  // hosts below this number have no connection to the others
	silent  atomic.Int64  // 1 + the host that has no connection; 0 if there is none
	passed  atomic.Uint64
	lost    atomic.Uint64
	wan     atomic.Pointer[wan] // nil: all hosts are in one site
	running sync.WaitGroup
}

// host is a namespace with its thread.
type host struct {
	tun  *os.File
	work chan func()

	local, remote atomic.Uint64 // see Traffic
}

// New creates a network with the given number of hosts.
func New(hosts int) (*Net, error) {
	if hosts > MaxHosts {
		return nil, fmt.Errorf("%d hosts are more than %d", hosts, MaxHosts)
	}

	n := &Net{}
	for i := range hosts {
		h, err := newHost(n.Addr(i))
		if err != nil {
			n.Close()
			if errors.Is(err, syscall.EPERM) || errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENODEV) {
				err = fmt.Errorf("%w: %w", ErrNotAllowed, err)
			}
			return nil, fmt.Errorf("make a test host: %w", err)
		}
		n.hosts = append(n.hosts, h)
	}

	for i, h := range n.hosts {
		n.running.Go(func() { n.forward(i, h.tun) })
	}
	return n, nil
}

// Addr returns the address of a host, counted from 0. Each host also has 127.0.0.1.
func (n *Net) Addr(i int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, 77, byte(i / 250), byte(1 + i%250)}) //nolint:gosec // at most MaxHosts
}

// index is the inverse of Addr. It returns -1 for other addresses.
func index(b []byte) int {
	if b[0] != 10 || b[1] != 77 || b[3] == 0 {
		return -1
	}
	return int(b[2])*250 + int(b[3]) - 1
}

// Lose sets the share of packets that are lost, from 0 to 1.
func (n *Net) Lose(share float64) { n.loss.Store(uint64(share * (1 << 63))) }

// Split cuts the connection between the first hosts and all others. 0 restores it.
func (n *Net) Split(first int) { n.split.Store(int64(first)) }

// Isolate drops all packets from and to one host. -1 restores its connection.
func (n *Net) Isolate(i int) { n.silent.Store(int64(i) + 1) }

// Counts returns the number of forwarded packets and of packets lost on purpose.
func (n *Net) Counts() (passed, lost uint64) { return n.passed.Load(), n.lost.Load() }

// Start starts a program on a host. Close kills it.
func (n *Net) Start(i int, cmd *exec.Cmd) (err error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	n.hosts[i].do(func() { err = cmd.Start() })
	return err
}

// Dial connects from a host by TCP.
func (n *Net) Dial(ctx context.Context, i int, addr netip.AddrPort) (conn net.Conn, err error) {
	n.hosts[i].do(func() { conn, err = new(net.Dialer).DialContext(ctx, "tcp", addr.String()) })
	return conn, err
}

// Listen opens a UDP socket on a host.
func (n *Net) Listen(i int) (conn *net.UDPConn, err error) {
	n.hosts[i].do(func() {
		conn, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(n.Addr(i), 0)))
	})
	return conn, err
}

// ListenTCP opens a TCP port on a host.
func (n *Net) ListenTCP(i int, port uint16) (l net.Listener, err error) {
	n.hosts[i].do(func() { l, err = net.Listen("tcp4", netip.AddrPortFrom(n.Addr(i), port).String()) })
	return l, err
}

// Close ends the network. It must not be used afterwards.
func (n *Net) Close() {
	for _, h := range n.hosts {
		_ = h.tun.Close() // this also ends the namespace
		close(h.work)
	}
	if w := n.wan.Load(); w != nil {
		close(w.closed)
	}
	n.running.Wait()
}

// forward is the switch port of one host. It reads the packets that the host sends, and delivers or
// drops them, until the TUN device is closed.
func (n *Net) forward(from int, tun *os.File) {
	buf := make([]byte, mtu)
	for {
		size, err := tun.Read(buf)
		if err != nil {
			return // closed
		}
		packet := buf[:size]
		if size < 20 || packet[0]>>4 != 4 {
			continue // IPv6 neighbour discovery, which has no use here
		}
		to := index(packet[16:20]) // the destination in the IPv4 header
		if to < 0 || to >= len(n.hosts) {
			continue // no host has this address
		}

		if n.drops(from, to) {
			n.lost.Add(1)
			continue
		}
		if handled := n.crossSites(from, to, packet); handled {
			continue
		}
		n.hosts[from].local.Add(uint64(len(packet)))
		n.deliver(to, packet)
	}
}

// drops decides whether a packet between two hosts is lost because of Isolate, Split or Lose.
func (n *Net) drops(from, to int) bool {
	silent := int(n.silent.Load()) - 1
	if from == silent || to == silent {
		return true
	}

	fromFirstSide := int64(from) < n.split.Load()
	toFirstSide := int64(to) < n.split.Load()
	if fromFirstSide != toFirstSide {
		return true
	}
	return rand.Uint64()>>1 < n.loss.Load() //nolint:gosec // chance, no secret
}

func (n *Net) deliver(to int, packet []byte) {
	n.passed.Add(1)
	_, _ = n.hosts[to].tun.Write(packet) // a full queue drops packets, as in a real network
}

// do runs f in the namespace of the host.
func (h *host) do(f func()) {
	done := make(chan struct{})
	h.work <- func() {
		defer close(done)
		f()
	}
	<-done
}

// newHost starts a thread in a new network namespace. The thread runs the functions passed to do.
func newHost(addr netip.Addr) (*host, error) {
	h := &host{work: make(chan func())}
	made := make(chan error)
	go func() {
		// Never unlocked, so the thread ends with the goroutine, and the namespace with the thread.
		runtime.LockOSThread()
		var err error
		h.tun, err = newTun(addr)
		made <- err
		if err != nil {
			return
		}
		for f := range h.work {
			f()
		}
	}()
	return h, <-made
}

// newTun moves the thread to a new namespace with a TUN interface.
func newTun(addr netip.Addr) (*os.File, error) {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return nil, fmt.Errorf("new network namespace: %w", err)
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("/dev/net/tun: %w", err)
	}
	if err := configure(fd, addr); err != nil {
		_ = unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), "tun"), nil
}

// configure makes the open device tun the interface eth0 of the thread's namespace, with addr in a
// /16 network. It brings up that interface, and the loopback interface.
func configure(tun int, addr netip.Addr) error {
	ip := addr.As4()
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket) //nolint:errcheck // nothing was written

	const name = "eth0"
	return errors.Join(
		request(tun, name, unix.TUNSETIFF, func(r *unix.Ifreq) error {
			r.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
			return nil
		}),
		request(socket, name, unix.SIOCSIFADDR, func(r *unix.Ifreq) error { return r.SetInet4Addr(ip[:]) }),
		request(socket, name, unix.SIOCSIFNETMASK, func(r *unix.Ifreq) error {
			return r.SetInet4Addr([]byte{255, 255, 0, 0})
		}),
		request(socket, name, unix.SIOCSIFMTU, func(r *unix.Ifreq) error {
			r.SetUint32(mtu)
			return nil
		}),
		request(socket, name, unix.SIOCSIFFLAGS, func(r *unix.Ifreq) error {
			r.SetUint16(unix.IFF_UP | unix.IFF_RUNNING)
			return nil
		}),
		request(socket, "lo", unix.SIOCSIFFLAGS, func(r *unix.Ifreq) error {
			r.SetUint16(unix.IFF_UP | unix.IFF_RUNNING)
			return nil
		}),
	)
}

// request sends an ioctl to a network interface.
func request(fd int, name string, what uint, fill func(*unix.Ifreq) error) error {
	r, err := unix.NewIfreq(name)
	if err == nil {
		err = fill(r)
	}
	if err == nil {
		err = unix.IoctlIfreq(fd, what, r)
	}
	if err != nil {
		return fmt.Errorf("interface %s: %w", name, err)
	}
	return nil
}

// Freeze stops a process for d with SIGSTOP.
func Freeze(p *os.Process, d time.Duration) error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	time.Sleep(d)
	return p.Signal(syscall.SIGCONT)
}

// Bytes counts the bytes to and from a port on the loopback interface, with IP headers.
type Bytes struct {
	fd    int
	done  chan struct{}
	count atomic.Uint64
}

// CountBytes starts counting, with a packet socket on the loopback interface. It needs root.
func CountBytes(port uint16) (*Bytes, error) {
	lo, err := net.InterfaceByName("lo")
	if err != nil {
		return nil, err
	}

	const allProtocols = unix.ETH_P_ALL<<8&0xff00 | unix.ETH_P_ALL>>8 // in network byte order
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, allProtocols)
	if err != nil {
		return nil, fmt.Errorf("listen to the loopback interface: %w", err)
	}

	b := &Bytes{fd: fd, done: make(chan struct{})}
	tv := unix.Timeval{Usec: 100_000} // a read times out, so that run notices Stop
	err = errors.Join(
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: allProtocols, Ifindex: lo.Index}),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 64<<20),
		unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &tv),
	)
	if err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("listen to the loopback interface: %w", err)
	}

	go b.run(port)
	return b, nil
}

// run adds up the lengths of the UDP and TCP packets from or to port, until Stop.
func (b *Bytes) run(port uint16) {
	buf := make([]byte, 64) // only the headers are needed
	for {
		select {
		case <-b.done:
			_ = unix.Close(b.fd)
			b.done <- struct{}{} // Stop waits for this
			return
		default:
		}

		n, from, err := unix.Recvfrom(b.fd, buf, 0)
		if err != nil {
			continue // usually the timeout
		}
		link, ok := from.(*unix.SockaddrLinklayer)
		if !ok || link.Pkttype != unix.PACKET_OUTGOING {
			continue // each packet appears twice, out and in
		}
		if n < 24 || buf[0]>>4 != 4 {
			continue // too short for ports, or not IPv4
		}

		headerLen := int(buf[0]&15) * 4
		hasPorts := buf[9] == unix.IPPROTO_UDP || buf[9] == unix.IPPROTO_TCP
		if headerLen+4 > n || !hasPorts {
			continue
		}
		source := binary.BigEndian.Uint16(buf[headerLen:])
		destination := binary.BigEndian.Uint16(buf[headerLen+2:])
		if source == port || destination == port {
			totalLen := binary.BigEndian.Uint16(buf[2:])
			b.count.Add(uint64(totalLen))
		}
	}
}

// Stop ends the counting and returns the number of bytes.
func (b *Bytes) Stop() uint64 {
	b.done <- struct{}{}
	<-b.done
	return b.count.Load()
}
