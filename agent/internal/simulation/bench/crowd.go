//go:build linux

package bench

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
)

// Message types of memberlist (Serf reference 1.2).
const (
	pingType     = 0
	ackType      = 2
	pushPullType = 6
	compoundType = 7
	userType     = 8
	compressType = 9
	crcType      = 12
)

// crowd plays thousands of members for one real agent. They answer probes, exchanges of state and
// comparisons of entries. They share a store and a port, but each has its own loopback address.
type crowd struct {
	subnet  byte
	members int
	agent   netip.AddrPort
	store   *kv.Store
	// answerOther, if set, answers the kinds of requests that answer does not know, or returns nil.
	answerOther func(member string, kind uint8, body []byte) []byte

	udp      *net.UDPConn
	tcp      net.Listener
	running  sync.WaitGroup
	gossiped atomic.Int64 // packets of the agent with broadcasts
}

// crowdStart is the low half of the first member's address. Agents have lower ones.
const crowdStart = 100 << 8

func crowdName(i int) string { return fmt.Sprintf("node-%05d", i) }

func (c *crowd) addr(i int) netip.AddrPort {
	ip := binary.BigEndian.AppendUint16([]byte{127, c.subnet}, uint16(crowdStart+i)) //nolint:gosec // few enough
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte(ip)), c.udp.LocalAddr().(*net.UDPAddr).AddrPort().Port())
}

// nameAt returns the member with an IPv4 address.
func nameAt(ip []byte) string { return crowdName(int(binary.BigEndian.Uint16(ip[2:])) - crowdStart) }

// listen starts to answer on all addresses of the loopback interface, and on no other. Call stop.
func (c *crowd) listen(ctx context.Context) error {
	config := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		controlErr := raw.Control(func(fd uintptr) {
			err = errors.Join(
				syscall.BindToDevice(int(fd), "lo"),
				// IP_PKTINFO reports the destination of each packet, which identifies the member.
				syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IP, syscall.IP_PKTINFO, 1),
			)
		})
		return errors.Join(controlErr, err)
	}}

	tcp, err := config.Listen(ctx, "tcp4", ":0")
	if err != nil {
		return err
	}
	udp, err := config.ListenPacket(ctx, "udp4", tcp.Addr().String())
	if err != nil {
		return errors.Join(err, tcp.Close())
	}
	c.tcp = tcp
	c.udp = udp.(*net.UDPConn)

	c.running.Go(c.servePackets)
	c.running.Go(func() {
		for {
			conn, err := tcp.Accept()
			if err != nil {
				return
			}
			c.running.Go(func() { c.serveStream(conn) })
		}
	})
	return nil
}

// stop waits until the agent has closed its connections.
func (c *crowd) stop() {
	_ = c.tcp.Close()
	_ = c.udp.Close()
	c.running.Wait()
}

// servePackets answers the UDP packets of the agent until the socket is closed.
func (c *crowd) servePackets() {
	buf := make([]byte, 64<<10)
	control := make([]byte, syscall.CmsgSpace(syscall.SizeofInet4Pktinfo))
	for {
		n, _, _, from, err := c.udp.ReadMsgUDPAddrPort(buf, control)
		if err != nil {
			return
		}
		if n < 2 || from != c.agent {
			continue
		}

		// The destination address is at offset 8 of struct in_pktinfo.
		member := nameAt(control[syscall.CmsgLen(8):])
		// With the same control message, the reply comes from the address that was asked.
		if reply := c.answerPacket(member, buf[:n]); reply != nil {
			_, _, _ = c.udp.WriteMsgUDPAddrPort(reply, control, from) // the agent asks again
		}
	}
}

// answerPacket returns a member's reply to a probe or a request. For other packets, it returns nil.
func (c *crowd) answerPacket(member string, packet []byte) []byte {
	if packet[0] == crcType {
		packet = packet[5:] // skip the type and the checksum
	}
	if packet[0] == compoundType { // only its first part can be a probe
		c.gossiped.Add(1)
		// The header has the type, the number of parts, and two bytes for the length of each part.
		parts := packet[2+2*int(packet[1]):]
		firstLen := binary.BigEndian.Uint16(packet[2:])
		packet = parts[:firstLen]
	}

	var ping struct{ SeqNo uint32 }
	if packet[0] == pingType && codec.NewDecoderBytes(packet[1:], new(codec.MsgpackHandle)).Decode(&ping) == nil {
		return memberlistMessage(ackType, ping)
	}
	if request, err := wire.DecodeRequest(packet[1:]); packet[0] == userType && err == nil {
		return append([]byte{userType}, c.answer(member, request, len(packet)-1)...)
	}
	return nil
}

// answer returns a member's encoded answer to a request of the agent. If the answer exceeds limit
// bytes, it only reports the size that is needed. A request with a token may get a large answer.
func (c *crowd) answer(member string, r wire.Request, limit int) []byte {
	const kindToken, tokenSize = 254, 8
	if r.Flags&wire.FlagToken != 0 {
		r.Body = r.Body[tokenSize:]
		limit = peer.MaxLarge
	}

	a := wire.Answer{ID: r.ID, From: member}
	var err error
	switch r.Kind {
	case kindToken: // the crowd does not check tokens, so any value will do
		a.Body = make([]byte, tokenSize)
	case peer.KindClaim:
		// Accept the agent's store ID by sending it back. The crowd's store has only services.
		a.Body = r.Body
	case peer.KindCompareIn:
		// After its first line, the request is an ordinary comparison of entries.
		_, r.Body, _ = bytes.Cut(r.Body, []byte("\n"))
		fallthrough
	case peer.KindComparePublic:
		a.Body, _, err = c.store.Answer(time.Now(), kv.AllEntries, r.Body, max(limit, peer.MaxPacket))
	default:
		if c.answerOther != nil {
			a.Body = c.answerOther(member, r.Kind, r.Body)
		}
		// Without a body, answer that the kind is unknown. A refusal of a request for a digest would
		// keep the agent from becoming ready.
		if a.Body == nil {
			a.Status = wire.StatusUnknownKind
		}
	}

	need := len(a.Body) + wire.PeerOverhead + len(member)
	if err != nil {
		a.Status = wire.StatusRefused
	} else if need > limit {
		a.Status = wire.StatusTooLong
		a.Body = binary.AppendUvarint(nil, uint64(need)) //nolint:gosec // a length
	}
	return a.Encode(0)
}

// userHeader precedes a user message in a TCP stream of memberlist.
type userHeader struct{ UserMsgLen int }

// serveStream serves one TCP connection of the agent, with an exchange of state or with a request.
// It ignores errors, because the agent repeats what has failed.
func (c *crowd) serveStream(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	in := bufio.NewReader(conn)
	messageType, _ := in.ReadByte()
	switch messageType {
	case pushPullType, compressType:
		c.running.Go(func() { _, _ = conn.Write(c.state()) })
	case userType:
		var head userHeader
		_ = codec.NewDecoder(in, new(codec.MsgpackHandle)).Decode(&head)
		msg, _ := io.ReadAll(io.LimitReader(in, int64(head.UserMsgLen)))
		request, err := wire.DecodeRequest(msg)
		if err != nil {
			return
		}

		// The answer goes back over a new connection.
		member := nameAt(conn.LocalAddr().(*net.TCPAddr).IP.To4())
		answer := c.answer(member, request, len(msg))
		if back, err := net.Dial("tcp", c.agent.String()); err == nil {
			_, _ = back.Write(append(memberlistMessage(userType, userHeader{len(answer)}), answer...))
			_ = back.Close()
		}
	}

	// Discard the rest, such as the agent's own state, until the agent closes the connection.
	_, _ = io.Copy(io.Discard, in)
}

// state returns the crowd's half of an exchange of state.
func (c *crowd) state() []byte {
	serf := wire.Encode(&wire.PushPull{})
	tags, _ := wire.EncodeTags(nil, 5) // none are too long
	values := []any{map[string]any{"Nodes": c.members, "UserStateLen": len(serf)}}
	for i := range c.members {
		values = append(values, map[string]any{
			"Name":        crowdName(i),
			"Addr":        c.addr(i).Addr().AsSlice(),
			"Port":        c.addr(i).Port(),
			"Meta":        tags,
			"Incarnation": 1,
			"Vsn":         []byte{1, 5, 2, 2, view.GossipVersion, 5},
		})
	}
	return append(memberlistMessage(pushPullType, values...), serf...)
}

func memberlistMessage(kind byte, values ...any) []byte {
	out := bytes.NewBuffer([]byte{kind})
	encoder := codec.NewEncoder(out, new(codec.MsgpackHandle))
	for _, v := range values {
		encoder.MustEncode(v)
	}
	return out.Bytes()
}

// write changes the entries of a member in the crowd's store.
func (c *crowd) write(member int, writes ...kv.Write) ([]*kv.Entry, error) {
	entries, err := kv.New(kv.Config{Writer: crowdName(member)}).WriteReserved(time.Now(), writes...)
	c.store.Merge(time.Now(), entries...)
	return entries, err
}

// push sends an entry to the agent.
func (c *crowd) push(e *kv.Entry) error {
	packet := e.AppendMessage([]byte{userType, byte(wire.TypeEntry)}, e.Writer, peer.MaxPacket)
	_, err := c.udp.WriteToUDPAddrPort(packet, c.agent)
	return err
}

// drain probes the agent until it has nothing left to gossip, which otherwise takes minutes after a
// join. Answers to probes carry broadcasts.
func (c *crowd) drain(ctx context.Context) error {
	ping := memberlistMessage(pingType, map[string]any{"SeqNo": uint32(1 << 31)})
	for quiet := 0; quiet < 10 && ctx.Err() == nil; quiet++ {
		before := c.gossiped.Load()
		for range 100 {
			if _, err := c.udp.WriteToUDPAddrPort(ping, c.agent); err != nil {
				return err
			}
		}
		time.Sleep(50 * time.Millisecond)
		if c.gossiped.Load() != before {
			quiet = 0
		}
	}
	return ctx.Err()
}
