package gossip

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-multierror"
	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/state"
	"github.com/gossip/gossip/agent/internal/view"
)

// Versions of Serf's protocol that this agent advertises. Stock agents accept a maximum above their
// own, so gossip agents recognise each other by it.
const (
	delegateMin = 2
	delegateMax = view.GossipVersion
)

// memberlistProtocol is the memberlist protocol of all Serf versions (Serf reference 1.1).
const memberlistProtocol = 2

// Inbox receives events and messages from memberlist. Its methods are called from memberlist's
// goroutines, some with memberlist's locks held: Post must not block and must not call back into
// Gossip.
type Inbox interface {
	// Post adds inputs, in order. It keeps every node event. It may drop messages above a limit,
	// and must count them.
	Post(in ...state.Input)
	// LocalState returns this agent's half of a push/pull, a message of type 2. It may wait for the
	// core.
	LocalState() []byte
	// NumMembers is the number of members of every status. The number of retransmissions depends on
	// it.
	NumMembers() int
}

// Pinger receives the results of direct probes and adds a payload to acknowledgements. Safe for
// concurrent use.
type Pinger interface {
	AckPayload() []byte
	PingComplete(node string, rtt time.Duration, payload []byte)
}

// Config sets up a Gossip. Zero values are not defaults except where stated.
type Config struct {
	Name string
	// BindAddr is an IP address; BindPort 0 lets the kernel choose.
	BindAddr string
	BindPort int
	// AdvertiseAddr and AdvertisePort are the address that peers get. "" and 0
	// keep the bound one.
	AdvertiseAddr string
	AdvertisePort int
	// Profile is the name of a timing profile: see Profiles.
	Profile string
	// Protocol is the version of Serf's protocol to speak, 2 to 5.
	Protocol uint8
	// Cluster is a name that all members of the cluster share, at most 255 bytes. Members of other
	// clusters are rejected. It may be empty.
	Cluster string
	// ReclaimTime is how long a member must have been failed before another address may take its
	// name. 0 means until memberlist has forgotten the member.
	ReclaimTime time.Duration
	// Keyring turns encryption on. nil means no encryption.
	Keyring *Keyring
	// SendPlaintext and AcceptPlaintext relax encryption while a running cluster introduces it.
	SendPlaintext, AcceptPlaintext bool
	// Compression of larger messages; peers understand both.
	Compression bool
	// Meta is the initial node meta (encoded tags).
	Meta []byte
	// CheckName returns what is wrong with a peer's name. Peers with an invalid name are ignored.
	// nil accepts every name. It is called with memberlist's lock held.
	CheckName func(name string) error
	// Ping may be nil.
	Ping Pinger
	// Dialed receives the result of each connection to a peer. It must be quick, and may be nil.
	Dialed func(to netip.AddrPort, err error)
	// PeerMessage receives requests and answers between gossip agents (package peer). nil drops
	// them. It must neither block nor keep raw.
	PeerMessage func(raw []byte)
	// Entry receives changed entries (package kvsync). nil drops them. It must neither block nor
	// keep msg.
	Entry func(msg []byte)
	// Inbox receives everything else.
	Inbox Inbox
	Log   hclog.Logger
	// Std receives memberlist's log messages, with the level in brackets.
	Std *log.Logger
	// Observe receives what they say about members. It must be quick, and may be nil.
	Observe func(Evidence)
	// Transport replaces UDP and TCP in tests; nil means the real network.
	Transport Transport
}

// Transport carries packets and streams.
type Transport = memberlist.Transport

// Gossip is a running memberlist with Serf's queues on it. Safe for concurrent use.
type Gossip struct {
	cfg       Config
	list      *memberlist.Memberlist
	ml        *memberlist.Config
	queues    queues
	peerList  peerList
	eagerPush *eagerPush
	piggyback *piggyback
	seen      *seen
	meta      atomic.Pointer[[]byte]
	// payload is when an acknowledgement last carried a payload, in Unix nanoseconds. payloadPause
	// is the minimum time between two.
	payload      atomic.Int64
	payloadPause time.Duration
	// sources are the addresses of received packets; nil if the transport does not report them.
	sources *sources
	// lastPacket is LastPacket; nil if the transport does not report it.
	lastPacket func() time.Time
	// ignoreOld is above zero during a join that leaves out old events.
	ignoreOld       atomic.Int32
	exchangingEarly atomic.Bool // state is being exchanged early, after a join
	joining         sync.Mutex  // one join at a time (Serf reference 2.4)

	mu      sync.Mutex // guards the step from running to stopping
	stop    chan struct{}
	stopped sync.WaitGroup
	err     error
}

// ErrStopped means that the agent is shutting down.
var ErrStopped = errors.New("the agent is shutting down")

// Start binds the gossip address and begins to listen. It contacts no member: see Join.
func Start(cfg Config) (*Gossip, error) {
	timing, err := profile(cfg.Profile)
	if err != nil {
		return nil, err
	}
	ml := timing.ml
	// labelFilter checks labels before memberlist sees a packet.
	ml.Label, ml.SkipInboundLabelCheck = cfg.Cluster, true
	ml.DeadNodeReclaimTime = cfg.ReclaimTime
	g := &Gossip{cfg: cfg, ml: ml, peerList: peerList{self: cfg.Name}, seen: newSeen(), stop: make(chan struct{})}
	g.meta.Store(&cfg.Meta)
	g.queues = newQueues(ml.RetransmitMult, timing.retransmit, cfg.Inbox.NumMembers)
	g.eagerPush = newEagerPush(&g.peerList, timing.fanout, g.pushRoom(), g.pushTo)
	g.payloadPause = timing.payload
	g.piggyback = newPiggyback(&g.peerList, timing.fanout, g.pingPeer)

	ml.Name = cfg.Name
	ml.BindAddr, ml.BindPort = cfg.BindAddr, cfg.BindPort
	ml.AdvertiseAddr, ml.AdvertisePort = cfg.AdvertiseAddr, cfg.AdvertisePort
	ml.ProtocolVersion = memberlistProtocol
	ml.DelegateProtocolMin, ml.DelegateProtocolMax = delegateMin, delegateMax
	ml.DelegateProtocolVersion = cfg.Protocol
	// Compression must come before encryption, so memberlist does both. Without encryption, see
	// compression.go.
	ml.EnableCompression = cfg.Compression && cfg.Keyring != nil
	ml.LogOutput = nil
	ml.Logger = log.New(memberlistLog{cfg.Std.Writer(), cfg.Observe, g.piggyback.suspected}, "", 0)
	if cfg.Keyring != nil {
		ml.Keyring = cfg.Keyring.ring
		ml.GossipVerifyOutgoing, ml.GossipVerifyIncoming = !cfg.SendPlaintext, !cfg.AcceptPlaintext
	}
	d := (*delegate)(g)
	ml.Delegate, ml.Events, ml.Conflict = d, d, d
	if cfg.Ping != nil {
		ml.Ping = d
	}
	ml.Alive = newNameFilter(cfg.CheckName, cfg.Log)
	if ml.Transport = cfg.Transport; ml.Transport == nil {
		var direct func([]byte)
		if !g.throughMemberlist() {
			direct = d.NotifyMsg
		}
		t, err := newTransport(cfg.BindAddr, cfg.BindPort, ml.Logger, direct)
		if err != nil {
			return nil, err
		}
		ml.Transport = t
		g.sources = &t.sources
		if cfg.BindPort == 0 {
			ml.BindPort = t.port()
			if ml.AdvertisePort == 0 {
				ml.AdvertisePort = ml.BindPort
			}
		}
	}
	if t, ok := ml.Transport.(interface{ LastPacket() time.Time }); ok {
		g.lastPacket = t.LastPacket
	}
	ml.Transport = newLabelFilter(ml.Transport, cfg)
	if g.list, err = memberlist.Create(ml); err != nil {
		_ = ml.Transport.Shutdown() // the error at hand says more
		return nil, fmt.Errorf("start gossip: %w", err)
	}
	g.spawn(g.watchQueues)
	g.spawn(func() { g.eagerPush.run(g.stop) })
	g.spawn(func() { g.piggyback.run(g.stop) })
	return g, nil
}

// watchQueues samples the queues until Stop.
func (g *Gossip) watchQueues() {
	tick := time.NewTicker(queueCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			g.queues.check(g.cfg.Log)
		case <-g.stop:
			return
		}
	}
}

// Addr returns the advertised address.
func (g *Gossip) Addr() netip.AddrPort {
	n := g.list.LocalNode()
	addr, _ := netip.AddrFromSlice(n.Addr)
	return netip.AddrPortFrom(addr.Unmap(), n.Port)
}

// BindPort returns the bound port, which the kernel chose if Config.BindPort was 0.
func (g *Gossip) BindPort() int { return g.ml.BindPort }

// JoinError lists, in order, the addresses that could not be joined and why.
type JoinError struct{ Failures []error }

func (e *JoinError) Error() string {
	texts := make([]string, len(e.Failures))
	for i, err := range e.Failures {
		texts[i] = err.Error()
	}
	return strings.Join(texts, "; ")
}

// Unwrap returns the single failures.
func (e *JoinError) Unwrap() []error { return e.Failures }

// Join exchanges state with every address: host, host:port or nodename/host:port. It returns how
// many were reached, with a *JoinError if none was. With ignoreOld, user events from before the
// join are not delivered. When ctx ends Join returns at once; an exchange under way may still
// succeed behind it.
func (g *Gossip) Join(ctx context.Context, addrs []string, ignoreOld bool) (int, error) {
	type result struct {
		n   int
		err error
	}
	done := make(chan result, 1)
	started := g.spawn(func() {
		if ignoreOld { // the others do not disturb each other, and may well take half a minute
			g.joining.Lock()
			defer g.joining.Unlock()
		}
		if ctx.Err() != nil {
			done <- result{0, ctx.Err()}
			return
		}
		if ignoreOld {
			g.ignoreOld.Add(1)
			defer g.ignoreOld.Add(-1)
		}
		n, err := g.list.Join(addrs)
		if n > 0 {
			g.exchangeEarly()
		}
		done <- result{n, g.joinError(err)}
	})
	if !started {
		return 0, fmt.Errorf("join: %w", ErrStopped)
	}
	select {
	case r := <-done:
		return r.n, r.err
	case <-ctx.Done():
		return 0, fmt.Errorf("join: %w", ctx.Err())
	case <-g.stop:
		return 0, fmt.Errorf("join: %w", ErrStopped)
	}
}

// spawn runs f in a goroutine that Stop waits for. It returns false once Stop has begun.
func (g *Gossip) spawn(f func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-g.stop:
		return false
	default:
		g.stopped.Go(f)
		return true
	}
}

// ErrRefused means that the peer belongs to another cluster or has another key. Another attempt
// soon is useless.
var ErrRefused = errors.New("refused")

// refused marks an error as ErrRefused.
type refused struct{ error }

func (refused) Is(target error) bool { return target == ErrRefused }

func (r refused) Unwrap() error { return r.error }

func (g *Gossip) joinError(err error) error {
	if err == nil {
		return nil
	}
	failures := []error{err}
	var many *multierror.Error
	if errors.As(err, &many) {
		failures = many.Errors
	}
	for i, f := range failures {
		failures[i] = explain(f, g.cfg.Keyring != nil, g.cfg.Cluster)
	}
	return &JoinError{Failures: failures}
}

// explain adds advice to errors of memberlist.
func explain(err error, encrypted bool, cluster string) error {
	text := strings.TrimSpace(err.Error())
	var hint string
	hard := true
	switch {
	case strings.Contains(text, mismatch):
		hint = "compare -cluster of both agents"
	case strings.Contains(text, "o installed keys could decrypt"):
		hint = "the keys of the two sides differ; compare -encrypt and the keyring file"
	case strings.Contains(text, "encryption is not configured"):
		hint = "the peer encrypts its gossip; start with the cluster's key (-encrypt or -keyring-file)"
	case strings.Contains(text, "encryption is configured but remote state is not encrypted"):
		hint = "the peer does not encrypt its gossip; start without a key, or configure the key of this cluster there"
	case strings.HasSuffix(text, "EOF"), strings.Contains(text, syscall.ECONNRESET.Error()):
		hard = false
		switch {
		case cluster != "":
			hint = fmt.Sprintf("the peer hung up without an answer; it may not be of cluster %q, not have our key, or not be an agent", cluster)
		case encrypted:
			hint = "the peer hung up without an answer; it may not have our key, or not be an agent"
		default:
			hint = "the peer hung up without an answer; it may want an encryption key, or not be an agent"
		}
	case strings.Contains(text, syscall.ECONNREFUSED.Error()):
		hint, hard = "nothing listens there; is the agent running?", false
	case strings.Contains(text, "strconv.Parse"), strings.Contains(text, "lookup : "):
		hint, hard = "write HOST or HOST:PORT, with a port up to 65535", false
	case strings.Contains(text, "i/o timeout"), strings.Contains(text, "deadline exceeded"):
		hint, hard = "no answer; check the address and the firewall", false
	default:
		return err
	}
	err = fmt.Errorf("%w (%s)", err, hint)
	if hard {
		return refused{err}
	}
	return err
}

// Broadcast sends one message to all members: by eager push to a few, which pass it on, and by
// gossip, which repairs losses. sent, if not nil, is closed after the last retransmission. That
// never happens while no other member is alive.
func (g *Gossip) Broadcast(q state.Queue, msg []byte, sent chan<- struct{}) {
	g.eagerPush.push(msg, g.seen.forward(msg))
	b := &broadcast{msg: msg, sent: sent}
	if sent != nil {
		b.done = g.piggyback.expedite()
	}
	if len(msg) > g.gossipRoom() {
		b.Finished() // it would wait for ever for a packet with so much room
		return
	}
	g.queues.add(q, b, g.eagerPush.fanout > 0)
}

// QueueDepth returns how many messages wait in a queue.
func (g *Gossip) QueueDepth(q state.Queue) int { return g.queues[q].NumQueued() }

// UpdateMeta changes the node meta and announces it. It waits until the change is being sent, or
// returns an error after timeout; the change is made in both cases.
func (g *Gossip) UpdateMeta(meta []byte, timeout time.Duration) error {
	if len(meta) > memberlist.MetaMaxSize {
		return fmt.Errorf("node meta of %d bytes exceeds the limit of %d", len(meta), memberlist.MetaMaxSize)
	}
	g.meta.Store(&meta)
	defer g.piggyback.expedite()()
	if g.piggyback.fanout > 0 {
		// On a busy host, the message can be sent before memberlist waits for that. Then memberlist
		// waits until the timeout, and a second attempt is needed.
		timeout /= 2
		if g.list.UpdateNode(timeout) == nil {
			return nil
		}
	}
	return g.list.UpdateNode(timeout)
}

// LastPacket returns when the last UDP packet arrived. It is zero if there was none, or if the
// transport does not report it.
func (g *Gossip) LastPacket() time.Time {
	if g.lastPacket == nil {
		return time.Time{}
	}
	return g.lastPacket()
}

// ProbeInterval is the time between two probes of this agent. On average, it is also probed this
// often.
func (g *Gossip) ProbeInterval() time.Duration { return g.ml.ProbeInterval }

// NumAlive returns the number of members that memberlist considers alive, this one included.
func (g *Gossip) NumAlive() int { return g.list.NumMembers() }

// HealthScore is memberlist's awareness score of this agent: 0 is healthy, higher means slow.
func (g *Gossip) HealthScore() int { return g.list.GetHealthScore() }

// Leave announces the leave. It waits until the message is being sent, or returns an error after
// timeout. Gossip continues until Stop.
func (g *Gossip) Leave(timeout time.Duration) error {
	defer g.piggyback.expedite()()
	return g.list.Leave(timeout)
}

// Stop ends gossip immediately. Without a Leave before, peers mark this member as failed. It waits
// for the goroutines of this package; those of memberlist end shortly after.
func (g *Gossip) Stop() error {
	g.mu.Lock()
	select {
	case <-g.stop:
	default:
		close(g.stop)
		g.err = g.list.Shutdown()
	}
	g.mu.Unlock()
	g.stopped.Wait()
	return g.err
}

// Rejoin exchanges state with a member whose name and address, ip:port, are known. It announces
// nothing.
func (g *Gossip) Rejoin(ctx context.Context, name, addr string) error {
	_, err := g.Join(ctx, []string{joinAddr(name, addr)}, false)
	return err
}

// Ping reports whether an agent of that name answers at the address by UDP. It takes at most as
// long as a failed probe.
func (g *Gossip) Ping(name string, addr netip.AddrPort) bool {
	_, err := g.list.Ping(name, net.UDPAddrFromAddrPort(addr))
	return err == nil
}
