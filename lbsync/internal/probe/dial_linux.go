package probe

import "syscall"

// delayAck makes the kernel hold back the last packet of the handshake for a moment. If that fails,
// the attempt still gives its result.
func delayAck(_, _ string, conn syscall.RawConn) error {
	return conn.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 0)
	})
}
