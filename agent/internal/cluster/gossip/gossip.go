package gossip

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/cluster/gossip/mlprivate"
	"github.com/gossip/gossip/agent/internal/cluster/gossip/transport"
	"github.com/gossip/gossip/agent/internal/cluster/state"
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
	// Invited means that the name and the key are from an invitation, so errors must not name settings.
	Invited bool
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
	// Entry receives changed entries (package entries). nil drops them. It must neither block nor
	// keep msg.
	Entry func(msg []byte)
	// DirectEntry is called before Entry for a message that its writer sends to all members. If it
	// reports true, it has taken the message and will not forward it. It may be nil.
	DirectEntry func(msg []byte) bool
	// EntryAgain is called in place of Entry for a message that this agent has sent or forwarded. It
	// may be nil.
	EntryAgain func(msg []byte)
	// Recognize reports whether a peer belongs to this cluster. nil trusts every address.
	Recognize func(state.Contact) bool
	// BeforeJoin can prevent the join of an address with an error. It may be nil.
	BeforeJoin func(addr string) error
	// Hidden reports whether connections of peers are closed without an answer. It may be nil.
	Hidden func() bool
	// Tried receives the result of each address of a join, with the address as it was given. It may be nil.
	Tried func(given, addr string, err error)
	// Resolve passes the addresses behind an address of a join to found as they arrive, and whether
	// they are a list of members. It may find addresses and fail. If it is nil, memberlist resolves names.
	Resolve func(ctx context.Context, addr string, found func(addrs []string, list bool)) error
	// Inbox receives everything else.
	Inbox Inbox
	Log   hclog.Logger
	// Std receives memberlist's log messages, with the level in brackets.
	Std *log.Logger
	// Observe receives observations about members, most of them from that log. It must be quick,
	// and may be nil.
	Observe func(Evidence)
	// Suspects receives the sorted names of the suspected members after each change. They include
	// members that have failed since their suspicion. It must be quick, and may be nil.
	Suspects func(names []string)
	// Site receives wire.PushPull.Site of each exchange of state, before Inbox gets that state. It may
	// be nil.
	Site func(name string)
	// Transport replaces UDP and TCP in tests; nil means the real network.
	Transport Transport
}

// Transport carries packets and streams.
type Transport = memberlist.Transport

// Gossip is a running memberlist with Serf's queues on it. Safe for concurrent use.
type Gossip struct {
	cfg          Config
	list         *mlprivate.List
	listening    atomic.Bool // list is set; memberlist delivers packets before it returns itself
	ml           *memberlist.Config
	framing      *mlprivate.Framing
	filter       *transport.LabelFilter
	packetFilter *transport.PacketFilter
	pushPull     time.Duration                        // PushPullInterval of the profile
	suspicion    struct{ confirmed, unconfirmed int } // the profile's multipliers for suspicions
	queues       queues
	queryExpiry  queryExpiry
	lazy         lazyQueue
	peerList     peerList
	eagerPush    *eagerPush
	piggyback    *piggyback
	starvation   starvation
	failures     *failureFilter
	returns      *returnFilter
	seen         *seen
	meta         atomic.Pointer[[]byte]
	// payload is when an acknowledgement last carried a payload, in Unix nanoseconds. payloadPause
	// is the minimum time between two.
	payload      atomic.Int64
	payloadPause time.Duration
	// sources are the addresses of received packets.
	sources transport.Sources
	// lastPacket is LastPacket; nil if the transport does not report it.
	lastPacket func() time.Time
	// ignoreOld is above zero during a join that leaves out old events.
	ignoreOld atomic.Int32
	joined    chan struct{} // capacity 1
	versions  chan struct{} // capacity 1; see versionWatch
	joining   chan struct{} // one join at a time (Serf reference 2.4)
	// suspicions has the capacity 1; see suspectsMayHaveChanged.
	suspicions chan struct{}
	verifying  sync.Map // the names for which verifySuspicion runs

	incarnations mlprivate.IncarnationCache
	// askForRefutations starts an exchange of state, unless there were too many; see limitAsks.
	askForRefutations func(name, addr string)

	mu       sync.Mutex      // guards the step from running to stopping
	running  context.Context // ends when Stop begins
	stop     context.CancelFunc
	stopping sync.Once
	stopped  sync.WaitGroup
	err      error
}

// ErrStopped means that the agent is shutting down.
var ErrStopped = errors.New("the agent is shutting down")

// Start is New and Listen.
func Start(cfg Config) (*Gossip, error) {
	g, err := New(cfg)
	if err != nil {
		return nil, err
	}
	if err := g.Listen(); err != nil {
		return nil, err
	}
	return g, nil
}

// New returns a Gossip that does not listen yet. Until Listen has returned, only PushEntry,
// PushEntries, EntryRoom and Stop may be called.
func New(cfg Config) (*Gossip, error) {
	timing, err := profile(cfg.Profile)
	if err != nil {
		return nil, err
	}

	ml := timing.ml
	// The label filter checks labels before memberlist sees a packet.
	ml.Label = cfg.Cluster
	ml.SkipInboundLabelCheck = true
	ml.DeadNodeReclaimTime = cfg.ReclaimTime

	running, stop := context.WithCancel(context.Background())
	g := &Gossip{
		cfg:      cfg,
		ml:       ml,
		pushPull: ml.PushPullInterval,
		peerList: peerList{self: cfg.Name},
		seen:     newSeen(),
		joined:   make(chan struct{}, 1),
		versions: make(chan struct{}, 1),
		joining:  make(chan struct{}, 1),
		running:  running,
		stop:     stop,

		suspicions: make(chan struct{}, 1),
	}
	if g.framing, err = newClusterFraming(cfg); err != nil {
		return nil, fmt.Errorf("start gossip: %w", err)
	}
	ml.PushPullInterval = 0 // package antientropy schedules the exchanges of state
	g.suspicion.confirmed = ml.SuspicionMult
	g.suspicion.unconfirmed = ml.SuspicionMaxTimeoutMult
	g.meta.Store(&cfg.Meta)

	g.queues = newQueues(ml.RetransmitMult, timing.retransmit, cfg.Inbox.NumMembers)
	g.queues[state.QueueIntent].NumNodes = g.retransmitSize(cfg.Inbox.NumMembers)
	g.eagerPush = newEagerPush(&g.peerList, timing.fanout, g.pushRoom(), g.pushTo)
	g.packetFilter = g.newPacketFilter()
	g.askForRefutations = limitAsks(ml.ProbeInterval, func(name, addr string) {
		g.spawn(func() { g.Exchange(name, addr) })
	})
	g.payloadPause = timing.payload
	g.piggyback = newPiggyback(&g.peerList, timing.fanout, g.pingPeer)

	// Changes of nodes pass the failure filter, then the return filter, and then reach the inbox.
	g.returns = newReturnFilter(cfg.Inbox.Post)
	g.failures = newFailureFilter(g.returns.post, g.reportRefuted)

	g.starvation = starvation{
		ml:      ml,
		peers:   &g.peerList,
		stop:    g.running.Done(),
		slowed:  g.slowProbes,
		changed: g.stretchSuspicions,
		paced:   g.paceMassStart,
		probe:   g.probeHost,
		paused:  g.reportPause,
	}

	g.configureMemberlist()
	return g, nil
}

// configureMemberlist gives memberlist the addresses, versions and keys of this agent, and connects
// its log and its delegates.
func (g *Gossip) configureMemberlist() {
	cfg := &g.cfg
	ml := g.ml

	ml.Name = cfg.Name
	ml.BindAddr = cfg.BindAddr
	ml.BindPort = cfg.BindPort
	ml.AdvertiseAddr = cfg.AdvertiseAddr
	ml.AdvertisePort = cfg.AdvertisePort
	ml.ProtocolVersion = memberlistProtocol
	ml.DelegateProtocolMin = delegateMin
	ml.DelegateProtocolMax = delegateMax
	ml.DelegateProtocolVersion = cfg.Protocol
	ml.EnableCompression = false // the label filter compresses only exchanges of state

	ml.LogOutput = nil
	logWriter := memberlistLog{
		next:      cfg.Std.Writer(),
		observe:   g.observe,
		suspected: g.piggyback.suspected,
		refused:   func(addr string) { g.filter.NoteRefusal(addr) }, // Listen sets g.filter
	}
	ml.Logger = log.New(logWriter, "", 0)

	if cfg.Keyring != nil {
		ml.Keyring = cfg.Keyring.ring
		ml.GossipVerifyOutgoing = !cfg.SendPlaintext
		ml.GossipVerifyIncoming = !cfg.AcceptPlaintext
	}

	d := (*delegate)(g)
	ml.Delegate = d
	ml.Events = d
	ml.Conflict = d
	if cfg.Ping != nil {
		ml.Ping = d
	}
	ml.Alive = versionWatch{newNameFilter(cfg.CheckName, cfg.Log), g}
}

// Listen binds the gossip address and begins to listen. It contacts no member: see Join.
func (g *Gossip) Listen() (err error) {
	cfg := g.cfg
	ml := g.ml

	ml.Transport = cfg.Transport
	if ml.Transport == nil {
		t, err := transport.Bind(cfg.BindAddr, cfg.BindPort, ml.Logger, g.fastPath())
		if err != nil {
			return err
		}
		ml.Transport = t
		if cfg.BindPort == 0 { // the kernel has chosen the port
			ml.BindPort = t.Port()
			if ml.AdvertisePort == 0 {
				ml.AdvertisePort = ml.BindPort
			}
		}
	}
	if t, ok := ml.Transport.(interface{ LastPacket() time.Time }); ok {
		g.lastPacket = t.LastPacket
	}

	// Put the filters between the transport and memberlist.
	g.filter = g.newLabelFilter(ml.Transport)
	ml.Transport = transport.SameNameFilter{Transport: g.filter, Name: cfg.Name, Framing: g.framing}
	if g.list, err = mlprivate.CreateList(ml); err != nil {
		_ = ml.Transport.Shutdown() // the error of CreateList is the one to report
		return fmt.Errorf("start gossip: %w", err)
	}

	g.wrapMemberQueue()
	g.listening.Store(true)
	g.failures.verifyBy(g.verifyFailure)
	if g.piggyback.fanout > 0 { // not with Serf's timing
		g.returns.verifyBy(g.verifyReturn)
	}

	// Let packets and connections in only now. memberlist would answer before it lists this agent,
	// and a member that joined then would think that it is alone.
	g.filter.Start()

	g.spawn(g.maintain)
	if cfg.Suspects != nil {
		g.spawn(g.reportSuspects)
	}
	g.spawn(func() { g.eagerPush.run(g.running) })
	g.spawn(func() { g.piggyback.run(g.running) })
	return nil
}

// maintain samples the queues and reports new versions of members until Stop.
func (g *Gossip) maintain() {
	tick := time.NewTicker(queueCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			g.queues.check(g.cfg.Log)
		case <-g.versions:
			g.reportVersions()
		case <-g.running.Done():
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

// spawn runs f in a goroutine that Stop waits for. It returns false once Stop has begun.
func (g *Gossip) spawn(f func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-g.running.Done():
		return false
	default:
		g.stopped.Go(f)
		return true
	}
}

// Broadcast sends one message to all members: by eager push to a few, which pass it on, and by
// gossip, which repairs losses. sent, if not nil, is closed after the last retransmission. That
// never happens while no other member is alive.
func (g *Gossip) Broadcast(q state.Queue, msg []byte, sent chan<- struct{}) {
	by := g.seen.forward(msg)
	g.eagerPush.push(msg, by)

	// An event that its first sender has pushed to all members needs no gossip rounds, unless the
	// caller waits for the last retransmission.
	if q == state.QueueEvent && by == routeDirect && sent == nil {
		if queued := g.queueLazily(msg); queued {
			return
		}
	}

	// An internal query is not queued while there is no other member.
	if q == state.QueueQuery {
		others, _ := g.peerList.size()
		if !g.queryExpiry.admit(g.queues[q], msg, others) {
			return
		}
	}

	b := &broadcast{msg: msg, sent: sent}
	if sent != nil { // the caller waits, so send faster until the message is out
		b.done = g.piggyback.expedite()
	}
	if len(msg) > g.gossipRoom() {
		b.Finished() // it would wait for ever for a packet with so much room
		return
	}
	pushed := g.eagerPush.fanout > 0
	g.queues.add(q, b, pushed)
}

// queueLazily offers an event to the lazy queue, which repeats it in packets that are sent anyway.
// It returns false if the event needs gossip rounds instead.
func (g *Gossip) queueLazily(msg []byte) bool {
	if g.eagerPush.fanout == 0 { // eager push is off
		return false
	}
	others, gossipAgents := g.peerList.size()
	if others != gossipAgents { // some members run Serf, which does not fetch missed events
		return false
	}
	return g.lazy.add(msg, time.Duration(others)*copyDelay)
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
	defer g.announce()
	done := g.piggyback.expedite()
	defer done()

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

// ProbeInterval is the time between two probes of this agent. On average, it is also probed this
// often.
func (g *Gossip) ProbeInterval() time.Duration { return g.ml.ProbeInterval }

// ProbeTimeout is the time limit for a round trip to a member.
func (g *Gossip) ProbeTimeout() time.Duration { return g.ml.ProbeTimeout }

// Intervals returns the profile's time between two gossip ticks, and between two push/pulls.
func (g *Gossip) Intervals() (gossip, pushPull time.Duration) { return g.ml.GossipInterval, g.pushPull }

// NumAlive returns the number of members that memberlist considers alive, this one included.
func (g *Gossip) NumAlive() int { return g.list.NumMembers() }

// HealthScore is memberlist's awareness score of this agent: 0 is healthy, higher means slow.
func (g *Gossip) HealthScore() int { return g.list.GetHealthScore() }

// Leave announces the leave. It waits until the message is being sent, or returns an error after
// timeout. Gossip continues until Stop.
func (g *Gossip) Leave(timeout time.Duration) error {
	done := g.piggyback.expedite()
	defer done()
	return g.list.Leave(timeout)
}

// Stop ends gossip immediately. Without a Leave before, peers mark this member as failed. It waits
// for the goroutines of this package; those of memberlist end shortly after.
func (g *Gossip) Stop() error {
	g.stopping.Do(func() {
		g.mu.Lock()
		g.stop()
		g.mu.Unlock() // Shutdown waits for goroutines that call spawn
		if g.listening.Load() {
			g.err = g.list.Shutdown()
		}
	})
	g.stopped.Wait()
	return g.err
}

// Ping reports whether an agent of that name answers at the address by UDP. It takes at most as
// long as a failed probe.
func (g *Gossip) Ping(name string, addr netip.AddrPort) bool {
	_, err := g.list.Ping(name, net.UDPAddrFromAddrPort(addr))
	return err == nil
}
