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

// See sock_diag(7). It can skip the state TIME_WAIT. /proc/net/tcp cannot, and with many short connections,
// reading it has taken 45 s.
const (
	diagByFamily       = 20
	timeWait, listen   = 6, 10
	requestSize        = syscall.NLMSG_HDRLEN + 56 // with struct inet_diag_req_v2
	stateAt, localAt   = 1, 4                      // in struct inet_diag_msg
	portAt, addrAt     = 6, 24                     // of the peer
	inodeAt, replySize = 68, 72
)

// eachSocket yields the TCP and UDP sockets in the network namespace of a process, which must be the own one.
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

func dump(fd int, family, protocol byte, yield func(string, socket)) error {
	native := binary.NativeEndian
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
	for buffer := make([]byte, 32<<10); ; {
		n, err := syscall.Read(fd, buffer)
		if err != nil {
			return err
		}
		messages, err := syscall.ParseNetlinkMessage(buffer[:n])
		if err != nil {
			return err
		}
		for _, m := range messages {
			if m.Header.Type == syscall.NLMSG_DONE && len(m.Data) >= 4 && native.Uint32(m.Data) == 0 {
				return nil
			}
			if m.Header.Type != diagByFamily || len(m.Data) < replySize {
				return fmt.Errorf("the kernel does not list the sockets of protocol %d", protocol)
			}
			addr := netip.AddrFrom16([16]byte(m.Data[addrAt:])).Unmap()
			if family == syscall.AF_INET {
				addr = netip.AddrFrom4([4]byte(m.Data[addrAt:]))
			}
			yield(strconv.FormatUint(uint64(native.Uint32(m.Data[inodeAt:])), 10), socket{
				peer:      netip.AddrPortFrom(addr, binary.BigEndian.Uint16(m.Data[portAt:])),
				localPort: binary.BigEndian.Uint16(m.Data[localAt:]),
				tcp:       protocol == syscall.IPPROTO_TCP,
				listening: m.Data[stateAt] == listen,
			})
		}
	}
}
