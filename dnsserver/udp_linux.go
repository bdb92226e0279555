package dnsserver

import (
	"context"
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// On Linux each core has its own socket at the same address. The kernel spreads clients over the
// sockets (SO_REUSEPORT). Each socket has a thread that reads and sends packets in batches by plain
// system calls: going through Go's network poller for each packet costs more than the answer.

// maxSockets limits the sockets and threads of one address.
const maxSockets = 64

// socketBuffer is the size of the kernel's send and receive buffers.
const socketBuffer = 1 << 20

// batchServer serves an address with one batch for each socket.
type batchServer struct {
	sockets []*os.File
	closing atomic.Bool
	// The read end and the write end of a pipe. Closing the write end wakes the threads. A shutdown
	// of the sockets would also affect the server that adopts them.
	wakeReader, wakeWriter *os.File
}

func newBatchServer() (*batchServer, error) {
	r, w, err := os.Pipe()
	return &batchServer{wakeReader: r, wakeWriter: w}, err
}

// listenUDP opens the sockets of an address, whose port must not be 0.
func listenUDP(addr string) (udpServer, error) {
	b, err := newBatchServer()
	if err != nil {
		return nil, err
	}
	for range min(runtime.GOMAXPROCS(0), maxSockets) {
		f, err := listenShared(addr)
		if err != nil {
			b.closeFiles()
			return nil, err
		}
		b.sockets = append(b.sockets, f)
	}
	return b, nil
}

// listenShared opens one of several sockets at an address. The TCP listener has already checked
// that no other program uses it.
func listenShared(addr string) (*os.File, error) {
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return onSocket(c, func(fd int) error {
			_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, socketBuffer)
			_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF, socketBuffer)
			return os.NewSyscallError("setsockopt", unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1))
		})
	}}
	conn, err := config.ListenPacket(context.Background(), "udp", addr)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }() // the duplicate stays open

	c, err := conn.(*net.UDPConn).SyscallConn()
	if err != nil {
		return nil, err
	}

	// Duplicate the descriptor instead of using File, which would leave the socket registered with
	// Go's network poller. The poller would then be woken for each packet.
	var f *os.File
	err = onSocket(c, func(fd int) error {
		f, err = duplicate(fd, addr)
		return err
	})
	return f, err
}

// duplicate returns a blocking copy of a socket.
func duplicate(fd int, name string) (*os.File, error) {
	fd, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, os.NewSyscallError("fcntl", err)
	}
	if err := unix.SetNonblock(fd, false); err != nil {
		_ = unix.Close(fd)
		return nil, os.NewSyscallError("fcntl", err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

func onSocket(c syscall.RawConn, f func(fd int) error) error {
	var err error
	if e := c.Control(func(fd uintptr) { err = f(int(fd)) }); e != nil {
		return e
	}
	return err
}

func (b *batchServer) start(s *Server, addr net.Addr) {
	var threads sync.WaitGroup
	woken := int32(b.wakeReader.Fd())
	for _, f := range b.sockets {
		threads.Go(func() { newBatch(s, f).serve(&b.closing, woken) })
	}
	s.work(threads.Wait)
	s.wg.Go(func() {
		threads.Wait()
		<-s.ctx.Done()
		b.closeFiles()
	})
	if s.settings.limiter != nil && isPublic(addr) {
		s.filtering.Do(func() { s.wg.Go(s.filterFloods) })
	}
}

// Close ends the threads. The sockets stay open for forwarded queries until the server is closed.
func (b *batchServer) Close() error {
	b.closing.Store(true)
	return b.wakeWriter.Close()
}

func (b *batchServer) closeFiles() {
	for _, f := range append([]*os.File{b.wakeWriter, b.wakeReader}, b.sockets...) {
		_ = f.Close()
	}
}
