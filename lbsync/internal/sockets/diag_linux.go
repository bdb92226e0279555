package sockets

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"syscall"
)

// Sockets are listed with sock_diag(7), because it can skip the state TIME_WAIT. /proc/net/tcp
// cannot, and with many short connections, reading it has taken 45 s.
const (
	diagByFamily = 20                        // the message type SOCK_DIAG_BY_FAMILY
	requestSize  = syscall.NLMSG_HDRLEN + 56 // with struct inet_diag_req_v2
	replySize    = 72                        // struct inet_diag_msg

	// States of TCP.
	timeWait = 6
	listen   = 10

	// Offsets in struct inet_diag_msg.
	stateAt     = 1
	localPortAt = 4
	peerPortAt  = 6
	peerAddrAt  = 24
	inodeAt     = 68
)

// eachSocket yields the TCP and UDP sockets in the network namespace of a process. It fails unless
// that is also the namespace of gossip-lbsync.
func eachSocket(pid int, yield func(inode string, s socket)) error {
	own, _ := os.Readlink("/proc/self/ns/net")
	if other, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid)); err != nil || other != own {
		return errors.Join(err, errors.New("the process is not in this network namespace"))
	}

	fd, err := syscall.Socket(syscall.AF_NETLINK, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, syscall.NETLINK_INET_DIAG)
	if err != nil {
		return err
	}
	defer func() { _ = syscall.Close(fd) }()

	for _, family := range []byte{syscall.AF_INET, syscall.AF_INET6} {
		for _, protocol := range []byte{syscall.IPPROTO_TCP, syscall.IPPROTO_UDP} {
			if err := dump(fd, family, protocol, yield); err != nil {
				return err
			}
		}
	}
	return nil
}

// dump asks the kernel, over the netlink socket fd, for all sockets of one address family and
// protocol, and yields each with its inode.
func dump(fd int, family, protocol byte, yield func(string, socket)) error {
	native := binary.NativeEndian

	// The header has the length, the type and the flags. The body selects all states but TIME_WAIT.
	request := make([]byte, requestSize)
	native.PutUint32(request, requestSize)
	native.PutUint16(request[4:], diagByFamily)
	native.PutUint16(request[6:], syscall.NLM_F_REQUEST|syscall.NLM_F_DUMP)
	body := request[syscall.NLMSG_HDRLEN:]
	body[0] = family
	body[1] = protocol
	native.PutUint32(body[4:], ^uint32(1<<timeWait))
	if _, err := syscall.Write(fd, request); err != nil {
		return err
	}

	// The kernel sends a message for each socket, and then NLMSG_DONE with an error code.
	buffer := make([]byte, 32<<10)
	for {
		n, err := syscall.Read(fd, buffer)
		if err != nil {
			return err
		}
		messages, err := syscall.ParseNetlinkMessage(buffer[:n])
		if err != nil {
			return err
		}
		for _, m := range messages {
			succeeded := m.Header.Type == syscall.NLMSG_DONE && len(m.Data) >= 4 && native.Uint32(m.Data) == 0
			if succeeded {
				return nil
			}
			if m.Header.Type != diagByFamily || len(m.Data) < replySize {
				return fmt.Errorf("the kernel does not list the sockets of protocol %d", protocol)
			}

			addr := netip.AddrFrom16([16]byte(m.Data[peerAddrAt:])).Unmap()
			if family == syscall.AF_INET {
				addr = netip.AddrFrom4([4]byte(m.Data[peerAddrAt:]))
			}
			inode := uint64(native.Uint32(m.Data[inodeAt:]))
			yield(strconv.FormatUint(inode, 10), socket{
				peer:      netip.AddrPortFrom(addr, binary.BigEndian.Uint16(m.Data[peerPortAt:])),
				localPort: binary.BigEndian.Uint16(m.Data[localPortAt:]),
				tcp:       protocol == syscall.IPPROTO_TCP,
				listening: m.Data[stateAt] == listen,
			})
		}
	}
}
