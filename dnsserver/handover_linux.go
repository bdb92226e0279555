package dnsserver

import (
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// releaseWait limits the wait of Release for TCP clients and for recursors.
const releaseWait = 250 * time.Millisecond

// Release stops reading queries, and returns the sockets for UDP and TCP, without that for TLS. While
// they are open, the kernel queues new queries for a server that calls Adopt. The caller closes them,
// and the server. Release works only on Linux; elsewhere it does nothing.
func (s *Server) Release() (sockets []*os.File) {
	s.mu.Lock()
	for _, e := range s.endpoints {
		if b, ok := e.udp.(*batchServer); ok {
			if f, err := e.tcp.(*net.TCPListener).File(); err == nil {
				sockets = append(sockets, f)
				sockets = append(sockets, duplicates(b.sockets)...)
			}
		}
		_ = e.udp.Close()
		_ = e.tcp.Close()
	}
	s.endpoints = nil
	s.mu.Unlock()

	// Give the queries that were read already some time to get their answers.
	deadline := time.Now().Add(releaseWait)
	for s.busy.Load() > 0 && time.Now().Before(deadline) {
		time.Sleep(time.Millisecond)
	}
	return sockets
}

// Adopt adds an address as Listen does, but uses the sockets that another server has returned from
// Release. Queries wait in the kernel until begin is closed. The server uses copies of the sockets.
// Adopt reports false if they lack TCP or UDP for this address, if they cannot be used, or if the
// server does not run.
func (s *Server) Adopt(addr string, sockets []*os.File, begin <-chan struct{}) (bound string, ok bool) {
	byType := socketsAt(addr, sockets)
	hasBothProtocols := len(byType[unix.SOCK_STREAM]) > 0 && len(byType[unix.SOCK_DGRAM]) > 0

	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.started || s.closed || !hasBothProtocols {
		return "", false
	}

	tcp, err := net.FileListener(byType[unix.SOCK_STREAM][0])
	if err != nil {
		return "", false
	}
	udp, err := newBatchServer()
	if err != nil {
		_ = tcp.Close()
		return "", false
	}
	udp.sockets = duplicates(byType[unix.SOCK_DGRAM])
	for _, f := range udp.sockets {
		_ = setFilter(f, nil) // remove the old server's flood filter, which would stay forever
	}

	e := endpoint{udp, tcp}
	s.endpoints = append(s.endpoints, e)
	s.wg.Go(func() {
		select {
		case <-begin:
		case <-s.ctx.Done():
		}
		s.serve(e)
	})
	return addrText(tcp), true
}

// socketsAt returns the sockets that are bound to an address, by their type: SOCK_STREAM or
// SOCK_DGRAM. All wildcard addresses count as the same.
func socketsAt(addr string, sockets []*os.File) map[int][]*os.File {
	want, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return nil
	}

	byType := map[int][]*os.File{}
	for _, f := range sockets {
		// Use withFD, because f.Fd could put an adopted listener into blocking mode.
		_ = withFD(f, func(fd uintptr) error {
			var bound net.TCPAddr
			name, _ := unix.Getsockname(int(fd))
			switch a := name.(type) {
			case *unix.SockaddrInet4:
				bound.IP = a.Addr[:]
				bound.Port = a.Port
			case *unix.SockaddrInet6:
				bound.IP = a.Addr[:]
				bound.Port = a.Port
			}

			bothWildcards := bound.IP.IsUnspecified() && (want.IP == nil || want.IP.IsUnspecified())
			sameAddr := bound.Port == want.Port && (bothWildcards || bound.IP.Equal(want.IP))
			kind, err := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_TYPE)
			if err == nil && sameAddr {
				byType[kind] = append(byType[kind], f)
			}
			return err
		})
	}
	return byType
}

// duplicates returns copies of the sockets. It leaves out a socket that cannot be copied: the other
// sockets of that address get its clients.
func duplicates(sockets []*os.File) (list []*os.File) {
	for _, f := range sockets {
		if dup, err := duplicate(int(f.Fd()), f.Name()); err == nil {
			list = append(list, dup)
		}
	}
	return list
}
