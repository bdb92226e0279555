package peer

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/rate"
)

// MaxPacket is the default maximum length of a request or answer by UDP, in bytes. Packets of this
// size pass wherever gossip does.
const MaxPacket = 1200

// Limits of the requests that an agent answers and sends.
const (
	queueDepth  = 256         // requests waiting to be answered
	workers     = 2           // goroutines that answer requests
	streams     = 4           // simultaneous answers by TCP
	streamQueue = time.Second // for which other answers by TCP wait
	inFlight    = 64          // simultaneous requests by this agent
	allRate     = 2000        // answers a second to all members together
	allBurst    = 1000
	oneRate     = 200 // answers a second to one member
	oneBurst    = 200
	maxAskers   = 4096 // members with a rate limit in memory
	defaultWait = 300 * time.Millisecond
	defaultTry  = 3
)

var (
	// ErrUnknownMember means that no member has the name.
	ErrUnknownMember = errors.New("no such member")
	// ErrStock means that the member is a stock Serf agent, which does not know these requests.
	ErrStock = errors.New("the member runs Serf, which does not answer this")
	// ErrNoAnswer means that no answer arrived in time.
	ErrNoAnswer = errors.New("no answer")
	// ErrUnknownKind means that the member runs another version, which does not know the request.
	// Test for it with Unsupported or Predates.
	ErrUnknownKind = errors.New("the member's version of the agent does not answer this")
	// ErrTooLong means that the answer does not fit into a packet: use AskLarge.
	ErrTooLong = errors.New("the answer is too long")
	// ErrStopped means that the agent is shutting down.
	ErrStopped = errors.New("the agent is shutting down")
)

// RefusedError means that the member rejected the request.
type RefusedError struct{ Reason string }

func (e *RefusedError) Error() string { return "the member refused: " + e.Reason }

// Member is the address of a member and whether it answers requests.
type Member struct {
	Addr        netip.AddrPort
	GossipAgent bool // false for stock Serf agents
}

// Network sends messages to members.
type Network interface {
	// Send sends by UDP and does not wait.
	Send(to netip.AddrPort, node string, msg []byte) error
	// SendReliable sends by TCP and returns when the message is written.
	SendReliable(to netip.AddrPort, node string, msg []byte) error
}

// Handler answers a request. If the answer is longer than room bytes, the requesting agent has to
// ask again. The text of an error is sent to that agent. Handlers must be quick: all requests share
// a few goroutines.
type Handler func(from string, body []byte, room int) ([]byte, error)

// Config sets up a Peer.
type Config struct {
	// Self is the name of this agent.
	Self string
	// Find returns a member of any status by its name.
	Find func(name string) (Member, bool)
	// Slowdown returns the factor for the time limits of requests. nil means 1.
	Slowdown func() int
	Log      hclog.Logger
}

// Peer sends and answers requests. Safe for concurrent use.
type Peer struct {
	cfg      Config
	net      Network
	handlers map[uint8]Handler // fixed after Start
	queue    chan request
	slots    chan struct{} // one for each request by this agent
	streams  chan struct{} // one for each answer by TCP
	stop     chan struct{}
	once     sync.Once
	running  sync.WaitGroup

	mu      sync.Mutex
	stopped bool
	pending map[uint64]chan<- answer
	relayed map[uint64]relayed
	all     rate.Bucket
	each    map[string]*rate.Bucket
	tokens  map[string]string    // received from members, see AskLarge
	noUDP   map[string]time.Time // until when a member is asked by TCP, see Call
	secret  [32]byte             // makes the tokens for other members
}

// request is a received request.
type request struct {
	wire.Request
	length int // bytes of the whole message; the answer must not be longer
}

type answer struct {
	wire.Answer
	at   time.Time
	size int // bytes of the whole message
}

// New returns a Peer. Call Start to run it.
func New(cfg Config) *Peer {
	if cfg.Log == nil {
		cfg.Log = hclog.NewNullLogger()
	}
	if cfg.Slowdown == nil {
		cfg.Slowdown = func() int { return 1 }
	}
	p := &Peer{
		cfg:      cfg,
		handlers: map[uint8]Handler{},
		queue:    make(chan request, queueDepth),
		slots:    make(chan struct{}, inFlight),
		streams:  make(chan struct{}, streams),
		stop:     make(chan struct{}),
		pending:  map[uint64]chan<- answer{},
		relayed:  map[uint64]relayed{},
		all:      rate.Bucket{PerSecond: allRate, Burst: allBurst},
		each:     map[string]*rate.Bucket{},
		tokens:   map[string]string{},
		noUDP:    map[string]time.Time{},
	}
	_, _ = rand.Read(p.secret[:]) // never fails
	p.Handle(kindToken, func(from string, _ []byte, _ int) ([]byte, error) { return p.token(from), nil })
	return p
}

// Handle registers the handler for a kind of request. Call it before Start.
func (p *Peer) Handle(kind uint8, h Handler) { p.handlers[kind] = h }

// Start begins to answer requests.
func (p *Peer) Start(net Network) {
	p.net = net
	for range workers {
		p.running.Go(p.work)
	}
}

// Stop ends all requests and answers and waits for them. An answer in progress by TCP ends only
// when the network is closed.
func (p *Peer) Stop() {
	p.once.Do(func() {
		p.mu.Lock()
		p.stopped = true
		p.mu.Unlock()
		close(p.stop)
	})
	p.running.Wait()
}

// Receive processes a message. It neither blocks nor keeps raw.
func (p *Peer) Receive(raw []byte) {
	if len(raw) == 0 {
		return
	}
	if wire.Type(raw[0]) == wire.TypeAnswer {
		a, err := wire.DecodeAnswer(raw)
		if err != nil {
			p.count("damaged")
			return
		}
		a.Body = append([]byte(nil), a.Body...)
		p.answered(answer{Answer: a, at: time.Now(), size: len(raw)})
		return
	}
	req, err := wire.DecodeRequest(raw)
	switch {
	case err != nil:
		p.count("damaged")
		return
	case !p.admit(time.Now(), req.From):
		p.count("refused")
		return
	}
	req.Body = append([]byte(nil), req.Body...)
	select {
	case p.queue <- request{req, len(raw)}:
	default:
		p.count("dropped")
	}
}

// admit applies the rate limits. It reports whether to answer the member.
func (p *Peer) admit(now time.Time, from string) bool {
	if m, ok := p.cfg.Find(from); !ok || !m.GossipAgent {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	one := p.each[from]
	if one == nil {
		if len(p.each) >= maxAskers {
			clear(p.each)
		}
		one = &rate.Bucket{PerSecond: oneRate, Burst: oneBurst}
		p.each[from] = one
	}
	return one.Take(now, 1) && p.all.Take(now, 1)
}

func (p *Peer) answered(a answer) {
	if p.relayAnswer(a) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	ch, ok := p.pending[a.ID]
	if !ok {
		return // late or unsolicited
	}
	select {
	case ch <- a:
	default: // an earlier attempt was answered too
	}
}

func (p *Peer) count(what string) { metrics.IncrCounter([]string{"gossip", "peer", what}, 1) }

func (p *Peer) work() {
	for {
		select {
		case req := <-p.queue:
			p.answer(req)
		case <-p.stop:
			return
		}
	}
}

func (p *Peer) answer(req request) {
	if req.Kind == kindRelay {
		p.relay(req)
		return
	}
	to, ok := p.cfg.Find(req.From)
	if !ok {
		return // the member was removed in the meantime
	}
	if req.Flags&wire.FlagByStream == 0 {
		if msg := p.reply(req); msg != nil {
			p.sent(req.From, p.net.Send(to.Addr, req.From, msg))
		}
		return
	}
	p.spawn(func() {
		select {
		case p.streams <- struct{}{}:
			defer func() { <-p.streams }()
		case <-time.After(streamQueue):
			p.count("dropped")
			return
		case <-p.stop:
			return
		}
		if msg := p.reply(req); msg != nil {
			p.sent(req.From, p.net.SendReliable(to.Addr, req.From, msg))
		}
	})
}

// reply returns the encoded answer to a request, or nil if the request was too short even for an error.
func (p *Peer) reply(req request) []byte {
	a := p.handle(req)
	pad := 0
	if req.Flags&wire.FlagSameLength != 0 {
		pad = req.length
	}
	limit := req.length
	if req.Flags&wire.FlagToken != 0 && a.Status == wire.StatusDone {
		limit = MaxLarge
	}
	msg := a.Encode(pad)
	if len(msg) > limit {
		p.count("dropped")
		return nil
	}
	return msg
}

func (p *Peer) sent(to string, err error) {
	if err != nil {
		p.cfg.Log.Debug("cannot send to a member", "node", to, "err", err)
		return
	}
	p.count("answered")
}

// handle calls the handler.
func (p *Peer) handle(req request) wire.Answer {
	a := wire.Answer{ID: req.ID, Capability: uint8(Current), From: p.cfg.Self}
	if req.Flags&wire.FlagToken != 0 && !p.admitLarge(&req) {
		a.Status = wire.StatusBadToken
		return a
	}
	h, ok := p.handlers[req.Kind]
	if !ok {
		a.Status = wire.StatusUnknownKind
		return a
	}
	overhead := wire.PeerOverhead + len(p.cfg.Self)
	room := max(0, req.length-overhead)
	body, err := h(req.From, req.Body, room)
	switch {
	case err != nil:
		a.Status = wire.StatusRefused
		a.Body = []byte(err.Error())
		a.Body = a.Body[:min(len(a.Body), room)]
	case len(body) > room:
		a.Status = wire.StatusTooLong
		a.Body = binary.AppendUvarint(nil, uint64(len(body)+overhead))
	default:
		a.Body = body
	}
	return a
}

// spawn runs f in a goroutine that Stop waits for. It returns false after Stop.
func (p *Peer) spawn(f func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped {
		return false
	}
	p.running.Go(f)
	return true
}

// Options of a request. The zero value sends it by UDP, up to three times within two seconds.
type Options struct {
	// Wait is the time to wait for an answer to the first attempt. It doubles with each further
	// one. 0 means 300 ms.
	Wait time.Duration
	// Tries is the number of attempts. 0 means 3.
	Tries int
	// Length pads the request, because the answer cannot be longer than the request. 0 means 256
	// bytes, and a second request with up to MaxPacket bytes if the answer needs them.
	Length int
	// ByStream sends the request by TCP. AnswerByStream requests the answer by TCP.
	ByStream, AnswerByStream bool
	// Via is the name of a member that relays request and answer by UDP. "" sends the request
	// directly.
	Via string
	// SameLength requests an answer of the same length as the request.
	SameLength bool

	token bool // the body begins with a token
	grow  bool // Length is only the first guess
}

const defaultLength = 256

// Reply is the answer to a request.
type Reply struct {
	Body     []byte
	Sent     time.Time // time of the last attempt, which is assumed to be the answered one
	Received time.Time
	Size     int  // bytes of the whole answer
	NoUDP    bool // Call got no answer by UDP
	// Capability is that of the member. A relaying member of an earlier release erases it.
	Capability Capability
}

// Middle returns the estimated time at which the member answered.
func (r Reply) Middle() time.Time { return r.Sent.Add(r.Received.Sub(r.Sent) / 2) }

// Ask sends a request to a member and waits for the answer until ctx ends. A request to this agent
// itself calls the handler. The error is ErrUnknownMember, ErrStock, ErrNoAnswer, ErrUnknownKind,
// ErrStopped, a *RefusedError, a *WrongMemberError, or an error of the network.
func (p *Peer) Ask(ctx context.Context, name string, kind uint8, body []byte, o Options) (Reply, error) {
	if name == p.cfg.Self {
		return p.askSelf(kind, body)
	}
	m, ok := p.cfg.Find(name)
	switch {
	case !ok:
		return Reply{}, ErrUnknownMember
	case !m.GossipAgent:
		return Reply{}, ErrStock
	}
	grow := o.grow || o.Length == 0
	if o.Length == 0 {
		o.Length = defaultLength
	}
	select {
	case p.slots <- struct{}{}:
		defer func() { <-p.slots }()
	case <-ctx.Done():
		return Reply{}, fmt.Errorf("%w: %w", ErrNoAnswer, ctx.Err())
	case <-p.stop:
		return Reply{}, ErrStopped
	}
	a, r, err := p.exchange(ctx, m, name, kind, body, o)
	if need, n := binary.Uvarint(a.Body); err == nil && grow && a.Status == wire.StatusTooLong && n > 0 && need <= MaxPacket {
		o.Length = int(need)
		a, r, err = p.exchange(ctx, m, name, kind, body, o)
	}
	if err != nil {
		return r, err
	}
	switch a.Status {
	case wire.StatusDone:
		return r, nil
	case wire.StatusUnknownKind:
		return r, ErrUnknownKind
	case wire.StatusTooLong:
		return r, ErrTooLong
	case wire.StatusBadToken:
		return r, errToken
	default:
		return r, &RefusedError{string(a.Body)}
	}
}

func (p *Peer) askSelf(kind uint8, body []byte) (Reply, error) {
	h, ok := p.handlers[kind]
	if !ok {
		return Reply{Capability: Current}, ErrUnknownKind
	}
	sent := time.Now()
	out, err := h(p.cfg.Self, body, MaxPacket-wire.PeerOverhead-len(p.cfg.Self))
	if err != nil {
		return Reply{Capability: Current}, &RefusedError{err.Error()}
	}
	return Reply{Body: out, Sent: sent, Received: time.Now(), Size: len(out), Capability: Current}, nil
}

// exchange sends a request, repeatedly if needed, and waits for the answer.
func (p *Peer) exchange(ctx context.Context, m Member, name string, kind uint8, body []byte, o Options) (wire.Answer, Reply, error) {
	req := wire.Request{ID: newID(), Kind: kind, From: p.cfg.Self, Body: body}
	if o.AnswerByStream {
		req.Flags |= wire.FlagByStream
	}
	if o.SameLength {
		req.Flags |= wire.FlagSameLength
	}
	if o.token {
		req.Flags |= wire.FlagToken
	}
	to := name
	if o.Via != "" {
		var ok bool
		if m, ok = p.cfg.Find(o.Via); !ok {
			return wire.Answer{}, Reply{}, ErrUnknownMember
		}
		req.From = name // see kindRelay
		req = wire.Request{ID: req.ID, Kind: kindRelay, From: p.cfg.Self, Body: req.Encode(0)}
		to = o.Via
	}
	msg := req.Encode(o.Length)
	came := make(chan answer, 1)
	p.mu.Lock()
	p.pending[req.ID] = came
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		delete(p.pending, req.ID)
		p.mu.Unlock()
	}()

	wait := o.Wait
	tries := o.Tries
	if wait <= 0 {
		wait = defaultWait
	}
	if tries <= 0 {
		tries = defaultTry
	}
	timer := time.NewTimer(wait) // each try resets it
	defer timer.Stop()
	for range tries {
		sent := time.Now()
		if err := p.send(ctx, m, to, msg, o.ByStream); err != nil {
			return wire.Answer{}, Reply{Sent: sent}, err
		}
		p.count("asked")
		timer.Reset(p.stretched(wait))
		wait *= 2
		select {
		case a := <-came:
			if a.From != name && a.From != to {
				return wire.Answer{}, Reply{}, &WrongMemberError{Asked: name, Answered: a.From}
			}
			return a.Answer, Reply{
				Body:       a.Body,
				Sent:       sent,
				Received:   a.at,
				Size:       a.size,
				Capability: Capability(a.Capability),
			}, nil
		case <-timer.C:
		case <-ctx.Done():
			return wire.Answer{}, Reply{}, fmt.Errorf("%w: %w", ErrNoAnswer, ctx.Err())
		case <-p.stop:
			return wire.Answer{}, Reply{}, ErrStopped
		}
	}
	p.count("unanswered")
	return wire.Answer{}, Reply{}, ErrNoAnswer
}

// send sends a message. It waits for TCP no longer than until ctx ends.
func (p *Peer) send(ctx context.Context, m Member, name string, msg []byte, byStream bool) error {
	if !byStream {
		return p.net.Send(m.Addr, name, msg)
	}
	done := make(chan error, 1)
	if !p.spawn(func() { done <- p.net.SendReliable(m.Addr, name, msg) }) {
		return ErrStopped
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-p.stop:
		return ErrStopped
	}
}

// stretched returns a time limit for the present load. Requests that are repeated too early add to it.
func (p *Peer) stretched(limit time.Duration) time.Duration {
	return limit * time.Duration(p.cfg.Slowdown())
}

func newID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])
}
