package dnsserver

import (
	"net"
	"os"
	"time"
	"unsafe"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/gossip/gossip/dnsserver/internal/floodfilter"
)

// How often the filters are updated. The shorter interval took a third of an idle agent's processor
// time, so it is used only during a flood.
const (
	floodInterval = 200 * time.Millisecond
	idleInterval  = time.Second
)

// filterFloods updates the kernel's packet filters against flooding networks until the server is
// closed.
func (s *Server) filterFloods() {
	tick := time.NewTicker(idleInterval)
	defer tick.Stop()

	stats := s.counters.add()
	var planner floodfilter.Planner
	lost := s.overflows()
	read := s.counters.packets()
	last := time.Now()
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-tick.C:
		}

		// Measure the traffic since the last tick.
		now := time.Now()
		limiter := s.settings.limiter
		sample := floodfilter.Sample{
			Interval:  now.Sub(last),
			OverLimit: limiter.OverLimit.Take(),
			Unlimited: limiter.Unlimited.Take(),
		}
		wasLost := lost
		wasRead := read
		lost = s.overflows()
		read = s.counters.packets()
		sample.Lost = int(lost - wasLost)
		sample.Read = int(read - wasRead)

		filters, changed := planner.Step(now, sample)
		last = now
		quiet := len(sample.OverLimit) == 0 && len(filters) == 0 && sample.Lost == 0
		if quiet {
			tick.Reset(idleInterval)
		} else {
			tick.Reset(floodInterval)
		}

		stats.shedding.Store(uint64(len(filters)))
		if !changed {
			continue
		}
		for _, f := range s.publicSockets() {
			if err := setFilter(f, filters); err != nil {
				stats.errors.Add(1) // rate limiting still works
			}
		}
	}
}

// publicSockets returns the UDP sockets that other hosts can reach.
func (s *Server) publicSockets() (sockets []*os.File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.endpoints {
		if b, ok := e.udp.(*batchServer); ok && isPublic(e.tcp.Addr()) {
			sockets = append(sockets, b.sockets...)
		}
	}
	return sockets
}

// isPublic reports whether other hosts can reach a listen address.
func isPublic(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return ok && !tcp.IP.IsLoopback()
}

// overflows returns how many packets the kernel dropped, because of full queues or filters.
func (b *batchServer) overflows() (n uint64) {
	for _, f := range b.sockets {
		_ = withFD(f, func(fd uintptr) error {
			var info [unix.SK_MEMINFO_VARS]uint32
			size := uint32(unsafe.Sizeof(info))
			_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, fd, unix.SOL_SOCKET, unix.SO_MEMINFO,
				uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&size)), 0)
			if errno == 0 { // not supported by older kernels
				n += uint64(info[unix.SK_MEMINFO_DROPS])
			}
			return nil
		})
	}
	return n
}

// setFilter attaches a packet filter to a socket, or detaches it if there are no filters.
func setFilter(f *os.File, filters []floodfilter.Filter) error {
	return withFD(f, func(fd uintptr) error {
		if len(filters) == 0 {
			err := unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0)
			return os.NewSyscallError("setsockopt", err)
		}

		program, err := floodfilter.Program(filters)
		if err != nil {
			return err
		}
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, sockFprog(program))
		return os.NewSyscallError("setsockopt", err)
	})
}

func sockFprog(program []bpf.RawInstruction) *unix.SockFprog {
	filter := make([]unix.SockFilter, len(program))
	for i, in := range program {
		filter[i] = unix.SockFilter{Code: in.Op, Jt: in.Jt, Jf: in.Jf, K: in.K}
	}
	return &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
}

// withFD calls f with the socket's file descriptor.
func withFD(file *os.File, f func(fd uintptr) error) error {
	c, err := file.SyscallConn()
	if err != nil {
		return err
	}
	return onSocket(c, func(fd int) error { return f(uintptr(fd)) })
}
