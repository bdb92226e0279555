package dnsserver

import (
	"bytes"
	"net/netip"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// batchSize is the maximum number of packets per system call.
	batchSize = 32
	// batchQuerySize is larger than any valid query: replies advertise a smaller UDP size. Longer
	// packets are cut, and then malformed.
	batchQuerySize = 2048
	// batchReplySize is the longest reply that goes out in a batch.
	batchReplySize = 2048
	// cacheLine of padding keeps the starts of the buffers, all that most packets use, in different
	// sets of the processor's cache.
	cacheLine = 64
	// If packets arrive more often than every blockGap, the thread blocks in recvmmsg for up to
	// blockTimeout without telling the Go scheduler (see receive). The kernel rounds the time-out
	// to ticks.
	blockGap     = time.Millisecond
	blockTimeout = 2 * time.Millisecond
	// yieldInterval is the longest time that a busy thread runs before it lets other goroutines
	// run.
	yieldInterval = time.Millisecond
	// controlSize is the room for the control message (PKTINFO) of a query, IPv4 or IPv6.
	// gsoControlSize is the room behind it for UDP_SEGMENT in the reply.
	controlSize    = 40
	gsoControlSize = 24
	// maxGSOReply is the longest reply that is sent by UDP GSO: it fits into one packet on every
	// common link.
	maxGSOReply = 1232
	// gsoPause is how long GSO stays off after the kernel rejected it. The cause may be a link with
	// a small MTU on the way to one client.
	gsoPause = time.Second
)

// batch reads, answers and sends the packets of one socket. All its memory is allocated at the
// start.
type batch struct {
	server    *Server
	socket    *os.File
	fd        uintptr // of socket
	wakeFD    int32   // a descriptor that ends the wait for packets, or -1
	stats     *counters
	responder *responder

	in, out    [batchSize]unix.Mmsghdr
	inVec      [batchSize]unix.Iovec
	outVec     [batchSize]unix.Iovec
	from       [batchSize]unix.RawSockaddrInet6 // or RawSockaddrInet4, which is shorter
	controls   [batchSize][controlSize + gsoControlSize]byte
	queryIndex [batchSize]uint8 // for each reply: the index of its query
	queries    [batchSize][batchQuerySize + cacheLine]byte
	replies    [batchSize][batchReplySize + cacheLine]byte

	wildcard     bool      // the socket is bound to 0.0.0.0 or ::
	canBlock     bool      // the socket has a receive time-out
	block        bool      // packets arrive so often that receive blocks in recvmmsg
	gso          bool      // the kernel supports UDP GSO, see buildMessage
	gsoRetry     time.Time // when to use GSO again
	lastReceived time.Time
	lastYield    time.Time
}

// newBatch prepares a socket for batches. It finds out which features the kernel supports, and
// points the headers for recvmmsg at the buffers.
func newBatch(s *Server, socket *os.File) *batch {
	stats := s.counters.add()
	fd := int(socket.Fd())
	b := &batch{
		server:    s,
		socket:    socket,
		fd:        uintptr(fd),
		wakeFD:    -1,
		stats:     stats,
		responder: s.responder(stats),
		wildcard:  enablePktinfo(fd),
	}
	b.responder.fastPath.responder.EnableCache()

	b.gso = unix.SetsockoptInt(fd, unix.IPPROTO_UDP, unix.UDP_SEGMENT, 0) == nil
	timeout := unix.NsecToTimeval(blockTimeout.Nanoseconds())
	b.canBlock = unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &timeout) == nil

	for i := range batchSize {
		b.inVec[i].Base = &b.queries[i][0]
		b.inVec[i].SetLen(batchQuerySize)
		in := &b.in[i].Hdr
		in.Name = (*byte)(unsafe.Pointer(&b.from[i]))
		in.Iov = &b.inVec[i]
		in.SetIovlen(1)
		if b.wildcard {
			in.Control = &b.controls[i][0]
		}
	}
	return b
}

// serve answers queries until closing is set. woken is a file descriptor that becomes ready when the
// server closes, and so ends the wait for packets.
func (b *batch) serve(closing *atomic.Bool, woken int32) {
	b.wakeFD = woken
	failures := 0 // reads that have failed in a row
	for !closing.Load() {
		n, errno := b.receive()
		switch {
		case errno == unix.EINTR, errno == unix.EAGAIN:
			continue
		case errno != 0:
			b.stats.errors.Add(1)
			failures++
			if failures > maxFailures && !b.server.pause() {
				return
			}
			continue
		}

		failures = 0
		replies := b.answer(n)
		b.send(replies)

		// Under load, receive hides its waits from the Go scheduler, so let other goroutines run.
		if b.lastReceived.Sub(b.lastYield) > yieldInterval {
			b.lastYield = b.lastReceived
			runtime.Gosched()
		}
	}
}

// receive reads all waiting packets, or waits for one.
//
// While packets arrive more often than every blockGap, the blocking call is hidden from the Go
// scheduler. Otherwise the scheduler would give this thread's P to another thread and would have to
// find a new one for each packet, which costs more than the answer. The scheduler can still preempt
// the thread: its signal interrupts the call, and if the signal arrives just before the call, the
// time-out of the socket ends it.
func (b *batch) receive() (n int, errno syscall.Errno) {
	// The kernel has overwritten these lengths in the last call.
	for i := range batchSize {
		h := &b.in[i].Hdr
		h.Namelen = unix.SizeofSockaddrInet6
		if b.wildcard {
			h.SetControllen(controlSize)
		}
	}

	if b.block {
		r, _, errno := unix.RawSyscall6(unix.SYS_RECVMMSG,
			b.fd, uintptr(unsafe.Pointer(&b.in)), batchSize, unix.MSG_WAITFORONE, 0, 0)
		if errno != unix.EAGAIN {
			return int(r), errno
		}
		b.block = false // no packet arrived within blockTimeout
	}

	// Wait for a packet or for Close, in a call that the scheduler knows of.
	wait := [...]unix.PollFd{{Fd: int32(b.fd), Events: unix.POLLIN}, {Fd: b.wakeFD, Events: unix.POLLIN}}
	_, _, errno = unix.Syscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&wait)), uintptr(len(wait)), 0, 0, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	r, _, errno := unix.RawSyscall6(unix.SYS_RECVMMSG,
		b.fd, uintptr(unsafe.Pointer(&b.in)), batchSize, unix.MSG_DONTWAIT, 0, 0)
	return int(r), errno
}

// answer builds the replies to the first n packets and returns how many there are to send.
func (b *batch) answer(n int) (replies int) {
	b.stats.udp.Add(uint64(n))
	z := b.server.cfg.Source()
	now := time.Now()
	b.block = b.canBlock && now.Sub(b.lastReceived) < blockGap // selects how the next receive waits
	b.lastReceived = now

	fast := 0 // queries that the fast path has handled; the slow path records its own latency
	for i := range n {
		query := b.queries[i][:b.in[i].Len]
		client := b.client(i)
		qc := queryContext{client: client, now: now, udpLimit: b.server.cfg.udpLimit(client)}
		buf := b.replies[replies][:0:batchReplySize]
		reply, ok := b.responder.fastPath.respond(buf, query, b.responder.ownHost.forClient(z, client), qc)
		if ok {
			fast++
		} else {
			reply = b.responder.slowPath(query, qc)
			if reply != nil {
				reply = append(buf, reply...) // allocates if it is too long
			} else if pending := b.responder.takePending(); pending != nil {
				b.server.sendLater(pending, b.stats, b.sender(i))
			}
		}
		if reply == nil {
			continue
		}

		b.outVec[replies].Base = &reply[0]
		b.outVec[replies].SetLen(len(reply))
		b.queryIndex[replies] = uint8(i)
		replies++
	}

	b.stats.latency.observeMany(time.Since(now), uint64(fast))
	return replies
}

// sender returns a function that sends the reply to packet i, for a forwarded query. It copies the
// addresses, because the batch is reused before the reply is ready.
func (b *batch) sender(i int) func([]byte) error {
	from := b.from[i]
	size := b.in[i].Hdr.Namelen
	control := bytes.Clone(b.control(uint8(i)))
	setReplySource(control)

	return func(reply []byte) error {
		data := unix.Iovec{Base: &reply[0]}
		data.SetLen(len(reply))
		m := unix.Mmsghdr{Hdr: unix.Msghdr{Name: (*byte)(unsafe.Pointer(&from)), Namelen: size, Iov: &data}}
		m.Hdr.SetIovlen(1)
		if len(control) > 0 {
			m.Hdr.Control = &control[0]
			m.Hdr.SetControllen(len(control))
		}

		return withFD(b.socket, func(fd uintptr) error { // fails if the socket is closed by now
			_, _, errno := unix.Syscall6(unix.SYS_SENDMMSG, fd, uintptr(unsafe.Pointer(&m)), 1, unix.MSG_DONTWAIT, 0, 0)
			if errno != 0 {
				return errno
			}
			return nil
		})
	}
}

// client returns the source address of a packet.
func (b *batch) client(i int) netip.Addr {
	from := &b.from[i]
	if from.Family == unix.AF_INET {
		return netip.AddrFrom4((*unix.RawSockaddrInet4)(unsafe.Pointer(from)).Addr)
	}
	return netip.AddrFrom16(from.Addr).Unmap()
}

func (b *batch) send(n int) {
	for sent := 0; sent < n; {
		sent += b.sendFrom(sent, n)
	}
}

// sendFrom sends replies i to n-1 in one system call, and returns how many of them are done.
// The caller calls it again for the others.
func (b *batch) sendFrom(i, n int) (done int) {
	// With UDP GSO, a run of replies to the same client becomes one message.
	messages := 0
	merge := b.gso && !b.lastReceived.Before(b.gsoRetry)
	for next := i; next < n; messages++ {
		run := 1
		if merge {
			run = b.gsoRun(next, n)
		}
		b.buildMessage(messages, next, run)
		next += run
	}

	// Try without blocking first. If the send buffer is full, block in an ordinary system call.
	sent, _, errno := unix.RawSyscall6(unix.SYS_SENDMMSG,
		b.fd, uintptr(unsafe.Pointer(&b.out)), uintptr(messages), unix.MSG_DONTWAIT, 0, 0)
	if errno == unix.EAGAIN {
		sent, _, errno = unix.Syscall6(unix.SYS_SENDMMSG, b.fd, uintptr(unsafe.Pointer(&b.out)), uintptr(messages), 0, 0, 0)
	}

	switch {
	case errno == unix.EINTR:
		return 0
	case errno != 0 && b.out[0].Hdr.Iovlen > 1: // the kernel rejected a merged message
		b.gsoRetry = b.lastReceived.Add(gsoPause) // retry without GSO
		return 0
	case errno != 0:
		b.stats.errors.Add(1)
		return 1 // skip this reply; the client will retry
	}

	for _, m := range b.out[:sent] {
		done += int(m.Hdr.Iovlen) // the number of replies in this message
	}
	return done
}

// gsoRun returns how many replies from i on have the same client and length, as UDP GSO requires.
func (b *batch) gsoRun(i, n int) int {
	first := b.queryIndex[i]
	size := b.outVec[i].Len
	if size > maxGSOReply {
		return 1
	}
	j := i + 1
	for j < n && b.outVec[j].Len == size && b.from[b.queryIndex[j]] == b.from[first] {
		if b.wildcard && !bytes.Equal(b.control(b.queryIndex[j]), b.control(first)) {
			break // the query was sent to another local address
		}
		j++
	}
	return j - i
}

// control returns the control message of a query.
func (b *batch) control(i uint8) []byte { return b.controls[i][:b.in[i].Hdr.Controllen] }

// buildMessage builds one message from replies i to i+replies-1. The kernel splits it into packets
// after a single route lookup (UDP GSO).
func (b *batch) buildMessage(message, i, replies int) {
	in := &b.in[b.queryIndex[i]].Hdr
	out := &b.out[message].Hdr
	out.Name = in.Name
	out.Namelen = in.Namelen
	out.Iov = &b.outVec[i]
	out.SetIovlen(replies)

	// The control messages reuse the buffer of the first query.
	control := b.controls[b.queryIndex[i]][:0]
	if b.wildcard {
		control = b.control(b.queryIndex[i])
		setReplySource(control)
	}
	if replies > 1 {
		control = appendUDPSegment(control, uint16(b.outVec[i].Len))
	}

	out.Control = nil
	if len(control) > 0 {
		out.Control = &control[0]
	}
	out.SetControllen(len(control))
}

// appendUDPSegment appends the control message that makes the kernel split a message into packets
// of this size.
func appendUDPSegment(control []byte, size uint16) []byte {
	at := len(control)
	control = control[:at+unix.CmsgSpace(2)]
	h := (*unix.Cmsghdr)(unsafe.Pointer(&control[at]))
	h.Level = unix.IPPROTO_UDP
	h.Type = unix.UDP_SEGMENT
	h.SetLen(unix.CmsgLen(2))
	*(*uint16)(unsafe.Pointer(&control[at+unix.CmsgLen(0)])) = size
	return control
}

// enablePktinfo makes the kernel report the destination address of each packet, if the socket is
// bound to all addresses. Replies must come from that address, or clients drop them (RFC 2181
// section 4.1). Without it, the kernel chooses the source address by route.
func enablePktinfo(fd int) (wildcard bool) {
	addr, err := unix.Getsockname(fd)
	if err != nil {
		return false
	}
	switch a := addr.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrFrom4(a.Addr).IsUnspecified() &&
			unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_PKTINFO, 1) == nil
	case *unix.SockaddrInet6:
		// This covers IPv4 too, with mapped addresses.
		return netip.AddrFrom16(a.Addr).IsUnspecified() &&
			unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO, 1) == nil
	}
	return false
}

// setReplySource turns the control message of a query into that of its reply: its destination
// address becomes the source address. The interface is cleared, so that routing chooses it, except
// for link-local addresses, which are valid on one link only.
func setReplySource(control []byte) {
	if len(control) < unix.SizeofCmsghdr {
		return
	}
	h := (*unix.Cmsghdr)(unsafe.Pointer(&control[0]))
	data := control[unix.CmsgLen(0):]
	switch {
	case h.Level == unix.IPPROTO_IP && h.Type == unix.IP_PKTINFO && len(data) >= unix.SizeofInet4Pktinfo:
		(*unix.Inet4Pktinfo)(unsafe.Pointer(&data[0])).Ifindex = 0
	case h.Level == unix.IPPROTO_IPV6 && h.Type == unix.IPV6_PKTINFO && len(data) >= unix.SizeofInet6Pktinfo:
		if info := (*unix.Inet6Pktinfo)(unsafe.Pointer(&data[0])); !netip.AddrFrom16(info.Addr).IsLinkLocalUnicast() {
			info.Ifindex = 0
		}
	}
}
