package gossip

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-metrics"
	"github.com/hashicorp/memberlist"
)

// labelFilter is a transport that accepts only packets and streams with the label of this cluster.
// memberlist can do that too, but it logs each packet and closes connections without a reason for
// the peer.
type labelFilter struct {
	memberlist.Transport
	cluster         string
	compressStreams bool
	keyring         *Keyring                           // may be nil
	dialed          func(to netip.AddrPort, err error) // may be nil
	hidden          func() bool                        // may be nil
	log             hclog.Logger
	packets         chan *memberlist.Packet
	streams         chan net.Conn
	refusals        refusals
	watchers        watchers
	transfers       transfers
	packetFilter    *packetFilter
	sources         *sources
	ciphertext      ciphertextFilter

	alive   context.Context // until Shutdown
	end     context.CancelFunc
	once    sync.Once
	running sync.WaitGroup
	err     error

	rejected, malformed dropCount
}

// dropCount counts dropped messages, and limits the lines about them in the log.
type dropCount struct {
	total, logged atomic.Int64
	nextLine      atomic.Int64 // in Unix seconds
}

// add counts a message. If a line is due, it returns the number since the last one, and otherwise 0.
func (c *dropCount) add() int64 {
	n := c.total.Add(1)
	now := time.Now().Unix()
	due := c.nextLine.Load()
	if now < due || !c.nextLine.CompareAndSwap(due, now+lineInterval) {
		return 0
	}
	return n - c.logged.Swap(n)
}

const (
	// labelType is the first byte of a label, errorType that of an error message (Serf reference
	// 1.2).
	labelType = 244
	errorType = 13
	// labelTimeout is the time limit for a peer to send its label, and to read the rejection.
	labelTimeout = 5 * time.Second
	// drainLimit is how much of a rejected stream is read. Closing a connection with unread bytes
	// resets it, and the peer might not read the reason.
	drainLimit = 32 << 20
	// lineInterval is the minimum time between two log messages about one kind of drop, in seconds.
	lineInterval = 60
)

// mismatch is the start of the reason that a peer of another cluster gets.
const mismatch = "cluster mismatch: "

// newLabelFilter returns a filter. It also compresses exchanges of state if the settings ask for that.
func newLabelFilter(t memberlist.Transport, cfg Config, packetFilter *packetFilter, sources *sources) *labelFilter {
	b := &labelFilter{
		Transport:       t,
		cluster:         cfg.Cluster,
		compressStreams: cfg.Compression,
		keyring:         cfg.Keyring,
		dialed:          cfg.Dialed,
		log:             cfg.Log,
		packets:         make(chan *memberlist.Packet),
		streams:         make(chan net.Conn),
		packetFilter:    packetFilter,
		sources:         sources,
		hidden:          cfg.Hidden,
	}
	b.ciphertext = ciphertextFilter{
		keyring:         cfg.Keyring,
		label:           cfg.Cluster,
		acceptPlaintext: cfg.AcceptPlaintext,
		dropped:         b.dropMalformed,
	}
	b.alive, b.end = context.WithCancel(context.Background())
	return b
}

func (b *labelFilter) start() {
	b.running.Go(b.checkPackets)
	b.running.Go(b.checkStreams)
}

// WriteTo sends a packet, unless the packet filter holds it.
func (b *labelFilter) WriteTo(packet []byte, addr string) (time.Time, error) {
	if !b.packetFilter.send(packet, addr) {
		return time.Now(), nil
	}
	return b.Transport.WriteTo(packet, addr)
}

// deliver passes a packet to memberlist.
func (b *labelFilter) deliver(p *memberlist.Packet) {
	select {
	case b.packets <- p:
	case <-b.alive.Done():
	}
}

// PacketCh returns the packets of this cluster, without the label.
func (b *labelFilter) PacketCh() <-chan *memberlist.Packet { return b.packets }

// StreamCh returns the streams of this cluster, without the label.
func (b *labelFilter) StreamCh() <-chan net.Conn { return b.streams }

// checkPackets passes received packets to memberlist until Shutdown, if they have the label of this
// cluster, can be read safely, and are not held by the packet filter.
func (b *labelFilter) checkPackets() {
	for {
		select {
		case p := <-b.Transport.PacketCh():
			if from, ok := p.From.(*net.UDPAddr); ok {
				b.sources.saw(from.AddrPort(), time.Now())
			}

			buf, cluster, err := memberlist.RemoveLabelHeaderFromPacket(p.Buf)
			if err != nil || cluster != b.cluster {
				b.reject(p.From, cluster)
				continue
			}

			p.Buf = buf
			if b.ciphertext.passes(buf, p.From) && b.packetFilter.receive(p) {
				b.deliver(p)
			}
		case <-b.alive.Done():
			return
		}
	}
}

func (b *labelFilter) checkStreams() {
	for {
		select {
		case conn := <-b.Transport.StreamCh():
			b.running.Go(func() { b.checkStream(conn) })
		case <-b.alive.Done():
			return
		}
	}
}

// checkStream reads the label of an accepted connection. It rejects connections of other clusters,
// keeps idle watch connections open, and passes all others to memberlist.
func (b *labelFilter) checkStream(conn net.Conn) {
	// If the deadline cannot be set, the next read fails.
	_ = conn.SetDeadline(time.Now().Add(labelTimeout))
	// On Shutdown, a deadline in the past ends the reads.
	unwatch := context.AfterFunc(b.alive, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer unwatch()

	r := bufio.NewReader(conn)
	cluster, err := readLabel(r)
	if err != nil || (b.hidden != nil && b.hidden()) {
		// An agent that is hidden, because another one still has its name, answers no connection.
		_ = conn.Close()
		return
	}

	if cluster != b.cluster {
		b.reject(conn.RemoteAddr(), cluster)
		// Record only agents. Scanners and HTTP clients have no label, and do not begin like a
		// join.
		if cluster != "" || beginsWith(r, pushPullMessage, compressMessage, encryptMessage) {
			b.refusals.note(conn.RemoteAddr().String())
		}
		b.explainRejection(conn, r, cluster)
		return
	}

	// memberlist itself refuses a join that lacks the required encryption, so it is only recorded.
	requiresKey := b.keyring != nil && !b.ciphertext.acceptPlaintext
	if requiresKey && beginsWith(r, pushPullMessage, compressMessage) {
		b.refusals.note(conn.RemoteAddr().String())
	}

	if beginsWith(r, watchType) {
		b.watchers.hold(b.alive, conn)
		return
	}

	stream := b.transfers.follow(b.alive, &peekedConn{Conn: conn, r: r})
	stream = b.withCompression(stream)
	stream = b.ciphertext.guard(stream)
	select {
	case b.streams <- stream: // memberlist sets the deadline anew
	case <-b.alive.Done():
		_ = conn.Close()
	}
}

// beginsWith reports whether the next message has one of some types.
func beginsWith(r *bufio.Reader, types ...byte) bool {
	first, err := r.Peek(1)
	return err == nil && slices.Contains(types, first[0])
}

// withCompression adds compression, if it is on.
func (b *labelFilter) withCompression(conn net.Conn) net.Conn {
	if b.compressStreams {
		return compressedConn{conn, b.keyring, b.cluster}
	}
	return conn
}

// readLabel reads the label of a stream. It returns "" if there is none.
func readLabel(r *bufio.Reader) (string, error) {
	first, err := r.Peek(1)
	if err != nil || first[0] != labelType {
		return "", err
	}

	// The type is followed by one byte for the length, and by the name.
	head, err := r.Peek(2)
	if err != nil {
		return "", err
	}
	label, err := r.Peek(2 + int(head[1]))
	if err != nil {
		return "", err
	}
	name := string(label[2:])
	_, err = r.Discard(len(label))
	return name, err
}

// explainRejection sends the reason to the peer, unencrypted, as an error message of memberlist.
func (b *labelFilter) explainRejection(conn net.Conn, r io.Reader, cluster string) {
	defer func() { _ = conn.Close() }()
	text := fmt.Sprintf("%sthat member belongs to %s, this one to %s",
		mismatch, describeCluster(b.cluster), describeCluster(cluster))
	if _, err := conn.Write(errorMessage(text)); err != nil {
		return // it has hung up
	}
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite() // the peer reads to the end of the message either way
	}
	_, _ = io.CopyN(io.Discard, r, drainLimit) // until it hangs up
}

// errorMessage encodes {"Error": text} as memberlist does, for texts of up to 65,535 bytes.
func errorMessage(text string) []byte {
	msg := append([]byte{errorType, 0x81, 0xa5}, "Error"...)
	msg = append(msg, 0xda, byte(len(text)>>8), byte(len(text)))
	return append(msg, text...)
}

func describeCluster(name string) string {
	if name == "" {
		return "a cluster without a name"
	}
	return fmt.Sprintf("cluster %q", name)
}

// reject counts gossip of other clusters and logs it at most once a minute.
func (b *labelFilter) reject(peer net.Addr, cluster string) {
	metrics.IncrCounter([]string{"gossip", "cluster", "mismatch"}, 1)
	if n := b.rejected.add(); n > 0 {
		b.log.Warn("rejected gossip of another cluster", "peer", peer,
			"its_cluster", describeCluster(cluster), "this_cluster", describeCluster(b.cluster), "count", n)
	}
}

// dropMalformed counts what ciphertextFilter drops, and logs it at most once a minute.
func (b *labelFilter) dropMalformed(peer net.Addr) {
	if n := b.malformed.add(); n > 0 {
		b.log.Warn("dropped malformed gossip", "peer", peer, "count", n)
	}
}

// DialTimeout connects to a peer. If the peer rejects the connection, reading from it returns the
// reason.
func (b *labelFilter) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	conn, err := b.Transport.DialTimeout(addr, timeout)

	if to, parseErr := netip.ParseAddrPort(addr); parseErr == nil && b.dialed != nil {
		b.dialed(netip.AddrPortFrom(to.Addr().Unmap(), to.Port()), err)
	}
	if err != nil {
		return nil, err
	}

	conn = b.transfers.follow(b.alive, conn)
	conn = b.withCompression(conn)
	return b.ciphertext.guard(newDialedConn(conn)), nil
}

// Shutdown closes the transport and waits for the goroutines of the filter.
func (b *labelFilter) Shutdown() error {
	b.once.Do(func() {
		b.err = b.Transport.Shutdown() // which may wait until its last packets are taken
		b.end()
		b.running.Wait()
	})
	return b.err
}

// peekedConn is a connection whose first bytes were read into a buffer.
type peekedConn struct {
	net.Conn
	r *bufio.Reader
}

func (c *peekedConn) Read(p []byte) (int, error) { return c.r.Read(p) }

// dialedConn is a connection to a peer that may reject it. memberlist reports a peer's error only
// if it has the same encryption, which is not the case between different clusters.
type dialedConn struct {
	net.Conn
	r    *bufio.Reader
	read bool  // the first read has checked for a rejection
	err  error // the rejection, if there is one
}

func newDialedConn(conn net.Conn) *dialedConn {
	return &dialedConn{Conn: conn, r: bufio.NewReader(conn)}
}

// rejection is the reason that a peer of another cluster gave.
type rejection string

func (r rejection) Error() string { return string(r) }

func (c *dialedConn) Read(p []byte) (int, error) {
	if !c.read {
		c.read = true
		first, err := c.r.Peek(1)
		if err != nil { // a socket reports a reset only once, and then EOF
			return 0, err
		}
		if first[0] == errorType {
			c.err = readRejection(c.r)
		}
	}
	if c.err != nil {
		return 0, c.err
	}
	return c.r.Read(p)
}

// readRejection returns the reason if the stream starts with a message of explainRejection.
// Otherwise it leaves the stream unread.
func readRejection(r *bufio.Reader) error {
	head := len(errorMessage(""))
	start, _ := r.Peek(head + len(mismatch)) // memberlist reports malformed messages
	if len(start) < head+len(mismatch) || string(start[head:]) != mismatch || string(start[3:8]) != "Error" {
		return nil
	}

	// The last two bytes of the head are the length of the text.
	size := head + int(start[head-2])<<8 + int(start[head-1])
	msg, _ := r.Peek(size)
	if size < len(start) || len(msg) < size {
		return nil
	}
	return rejection(strings.ToValidUTF8(string(msg[head:]), "?"))
}
