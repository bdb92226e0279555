//go:build amd64 || arm64

package gossip

import (
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"strconv"
	"syscall"
	"unsafe"
)

// Each system call of package net wakes Go's monitor thread, which then polls until the process is idle
// again. That took a fifth of the processor time of an agent. A UDP socket never blocks, so its calls need
// no monitor.

// portBytes returns the port of a socket address, which has the byte order of the network.
func portBytes(port *uint16) []byte { return (*[2]byte)(unsafe.Pointer(port))[:] }

// readPacket is ReadFromUDPAddrPort. buf must not be empty.
func readPacket(conn *net.UDPConn, buf []byte) (int, netip.AddrPort, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, netip.AddrPort{}, err
	}
	var got struct {
		n     uintptr
		errno syscall.Errno
		from  syscall.RawSockaddrInet6
	}
	err = raw.Read(func(fd uintptr) bool {
		size := uint32(syscall.SizeofSockaddrInet6)
		got.n, _, got.errno = syscall.RawSyscall6(syscall.SYS_RECVFROM, fd, uintptr(unsafe.Pointer(&buf[0])), uintptr(len(buf)),
			syscall.MSG_DONTWAIT, uintptr(unsafe.Pointer(&got.from)), uintptr(unsafe.Pointer(&size)))
		return got.errno != syscall.EAGAIN
	})
	addr := netip.AddrFrom16(got.from.Addr)
	switch {
	case err != nil:
		return 0, netip.AddrPort{}, err
	case got.errno != 0:
		return 0, netip.AddrPort{}, os.NewSyscallError("recvfrom", got.errno)
	case got.from.Family == syscall.AF_INET:
		addr = netip.AddrFrom4((*syscall.RawSockaddrInet4)(unsafe.Pointer(&got.from)).Addr)
	case got.from.Scope_id != 0:
		addr = addr.WithZone(strconv.Itoa(int(got.from.Scope_id)))
	}
	return int(got.n), netip.AddrPortFrom(addr, binary.BigEndian.Uint16(portBytes(&got.from.Port))), nil
}

// writeAtOnce reports whether it has sent a packet. It leaves IPv6, full buffers and errors to package net.
func writeAtOnce(conn *net.UDPConn, packet []byte, to netip.AddrPort) (sent bool) {
	raw, err := conn.SyscallConn()
	if err != nil || len(packet) == 0 || !to.Addr().Is4() {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // Linux also takes this address on a socket for both families
		addr := syscall.RawSockaddrInet4{Family: syscall.AF_INET, Addr: to.Addr().As4()}
		binary.BigEndian.PutUint16(portBytes(&addr.Port), to.Port())
		_, _, errno := syscall.RawSyscall6(syscall.SYS_SENDTO, fd, uintptr(unsafe.Pointer(&packet[0])), uintptr(len(packet)),
			syscall.MSG_DONTWAIT, uintptr(unsafe.Pointer(&addr)), syscall.SizeofSockaddrInet4)
		sent = errno == 0
	})
	return sent
}
