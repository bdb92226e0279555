package haproxy

import (
	"net/netip"
	"syscall"
)

// soReusePort is SO_REUSEPORT, which HAProxy sets, on most architectures.
const soReusePort = 0xf

// bind binds a socket to the address as HAProxy does, without listening, and closes it. The error is
// EADDRINUSE if another program listens there.
func bind(at netip.AddrPort) error {
	family := syscall.AF_INET6
	addr := syscall.Sockaddr(&syscall.SockaddrInet6{Port: int(at.Port()), Addr: at.Addr().As16()})
	if at.Addr().Is4() {
		family = syscall.AF_INET
		addr = &syscall.SockaddrInet4{Port: int(at.Port()), Addr: at.Addr().As4()}
	}
	fd, err := syscall.Socket(family, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = syscall.Close(fd) }()
	for _, option := range []int{syscall.SO_REUSEADDR, soReusePort} {
		if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, option, 1); err != nil {
			return err
		}
	}
	return syscall.Bind(fd, addr)
}
