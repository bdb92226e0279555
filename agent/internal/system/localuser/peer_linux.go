package localuser

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// Supported reports whether Identify works on this system.
const Supported = true

// Works reports whether the kernel names the users of TCP connections. It does not under qemu-user, or
// without the module tcp_diag.
func Works() bool { return identifiesSelf() }

// identifiesSelf tries once, with a connection of this process. If the failure for a client counted,
// that client could cause it.
var identifiesSelf = sync.OnceValue(func() bool {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return false
	}
	defer func() { _ = listener.Close() }()
	server := listener.Addr().(*net.TCPAddr)
	conn, err := net.DialTCP("tcp", nil, server)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()

	uid, err := socketOwner(conn.LocalAddr().(*net.TCPAddr).AddrPort(), server.AddrPort())
	return err == nil && uid == os.Geteuid()
})

// peerID returns the user ID of the process at the other end of a local TCP connection or a Unix
// socket.
func peerID(conn net.Conn) (int, error) {
	switch c := conn.(type) {
	case *net.TCPConn:
		client := c.RemoteAddr().(*net.TCPAddr).AddrPort()
		server := c.LocalAddr().(*net.TCPAddr).AddrPort()
		return socketOwner(client, server)
	case *net.UnixConn:
		raw, err := c.SyscallConn()
		if err != nil {
			return 0, err
		}
		var cred *unix.Ucred
		controlErr := raw.Control(func(fd uintptr) {
			cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		})
		if err := cmp.Or(controlErr, err); err != nil {
			return 0, err
		}
		return int(cred.Uid), nil
	default:
		return 0, fmt.Errorf("a connection of the type %T has no user", conn)
	}
}

// The structures of sock_diag(7) for TCP. Ports are big-endian.
type (
	socketID struct {
		Port, PeerPort [2]byte
		Addr, PeerAddr [16]byte
		Interface      uint32
		Cookie         [2]uint32
	}
	diagRequest struct {
		Header           unix.NlMsghdr
		Family, Protocol uint8
		_                [2]byte
		States           uint32
		ID               socketID
	}
	diagResponse struct {
		Header     unix.NlMsghdr
		_          [4]byte
		ID         socketID
		_          [3]uint32
		UID, Inode uint32
	}
)

var errGone = errors.New("the socket of the client is closed, or the kernel lacks the module tcp_diag")

// socketOwner asks the kernel for the user of the socket that is connected from one address to another.
func socketOwner(from, to netip.AddrPort) (int, error) {
	const all = ^uint32(0)
	req := diagRequest{
		Family:   unix.AF_INET6,
		Protocol: unix.IPPROTO_TCP,
		States:   all,
		ID:       socketID{Cookie: [2]uint32{all, all}},
	}
	req.Header = unix.NlMsghdr{
		Len:   uint32(binary.Size(req)), //nolint:gosec // 72
		Type:  unix.SOCK_DIAG_BY_FAMILY,
		Flags: unix.NLM_F_REQUEST,
	}
	if from.Addr().Unmap().Is4() {
		req.Family = unix.AF_INET
	}
	binary.BigEndian.PutUint16(req.ID.Port[:], from.Port())
	binary.BigEndian.PutUint16(req.ID.PeerPort[:], to.Port())
	copy(req.ID.Addr[:], from.Addr().Unmap().AsSlice())
	copy(req.ID.PeerAddr[:], to.Addr().Unmap().AsSlice())

	answer, err := askKernel(req)
	if err != nil {
		return 0, fmt.Errorf("cannot ask the kernel for the user of a socket: %w", err)
	}
	var resp diagResponse
	_, err = binary.Decode(answer, binary.NativeEndian, &resp)
	if err != nil || resp.Header.Type != unix.SOCK_DIAG_BY_FAMILY {
		return 0, errGone
	}

	// A socket that its program has closed has no inode, and may be reported as one of root. Without
	// the connection, the kernel may return a listener on the same port, which has no peer.
	if resp.Inode == 0 || resp.ID.PeerPort != req.ID.PeerPort {
		return 0, errGone
	}
	return int(resp.UID), nil
}

// askKernel sends one request of sock_diag(7) over netlink, and returns the answer.
func askKernel(req diagRequest) ([]byte, error) {
	message, err := binary.Append(nil, binary.NativeEndian, req)
	if err != nil {
		return nil, err
	}

	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, err
	}
	defer func() { _ = unix.Close(fd) }()
	kernel := &unix.SockaddrNetlink{Family: unix.AF_NETLINK}
	if err := unix.Connect(fd, kernel); err != nil { // so that no program can answer
		return nil, err
	}

	if err := unix.Sendto(fd, message, 0, kernel); err != nil {
		return nil, err
	}
	answer := make([]byte, 1024)
	n, _, err := unix.Recvfrom(fd, answer, unix.MSG_DONTWAIT) // the kernel answers within Sendto
	if err != nil {
		return nil, err
	}
	return answer[:n], nil
}
