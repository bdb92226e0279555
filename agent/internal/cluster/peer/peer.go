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
	"golang.org/x/time/rate"

	"github.com/gossip/gossip/agent/internal/wire"
)

// MaxPacket is the default maximum length of a request or answer by UDP, in bytes. Packets of this
// size pass wherever gossip does.
const MaxPacket = 1200

// Limits of the requests that an agent answers and sends.
const (
	queueDepth   = 256  // requests waiting to be answered
	workers      = 2    // goroutines that answer requests
	inFlight     = 64   // simultaneous requests by this agent
	totalRate    = 2000 // answers a second to all members together
	totalBurst   = 1000
	memberRate   = 200 // answers a second to one member
	memberBurst  = 200
	maxAskers    = 4096 // members with a rate limit in memory
	defaultWait  = 300 * time.Millisecond
	defaultTries = 3
)

var (
	// ErrUnknownMember means that no member has the name.
	ErrUnknownMember = errors.New("no such member")
	// ErrStock means that the member is a stock Serf agent, which does not know these requests.
	ErrStock = errors.New("the member runs Serf, which does not answer this")
	// ErrNoAnswer means that no answer arrived in time.
	ErrNoAnswer = errors.New("no answer")
	// ErrUnknownKind means that the member runs another version, which does not know the request.
	// Test for it with Unsupported.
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
	backlog  *backlog      // of answers by TCP
	stop     chan struct{}
	once     sync.Once
	running  sync.WaitGroup

	mu           sync.Mutex
	stopped      bool
	pending      map[uint64]chan<- answer // requests of this agent that wait for an answer, by ID
	relayed      map[uint64]relayed       // requests that this agent has forwarded, by their new ID
	totalLimit   *rate.Limiter            // limits the answers to all members together
	memberLimits limits                   // of the answers to each member
	callLimits   limits                   // of the requests to each member
	tokens       map[string]string        // received from members, see AskLarge
	noUDP        map[string]time.Time     // until when a member is asked by TCP, see Call
	secret       [32]byte                 // makes the tokens for other members
}

// request is a received request.
type request struct {
	wire.Request
	length int // bytes of the whole message; the answer must not be longer
}

// answer is a received answer.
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
		cfg:          cfg,
		handlers:     map[uint8]Handler{},
		queue:        make(chan request, queueDepth),
		slots:        make(chan struct{}, inFlight),
		backlog:      newBacklog(),
		stop:         make(chan struct{}),
		pending:      map[uint64]chan<- answer{},
		relayed:      map[uint64]relayed{},
		totalLimit:   rate.NewLimiter(totalRate, totalBurst),
		memberLimits: limits{},
		callLimits:   limits{},
		tokens:       map[string]string{},
		noUDP:        map[string]time.Time{},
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

// Receive processes a message from another agent. An answer goes to the request that waits for it.
// A request is queued for the workers, if the rate limits allow. Receive neither blocks nor keeps
// raw, so it copies the bodies.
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
		p.deliverAnswer(answer{Answer: a, at: time.Now(), size: len(raw)})
		return
	}

	req, err := wire.DecodeRequest(raw)
	if err != nil {
		p.count("damaged")
		return
	}
	if !p.admit(req.From) {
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
func (p *Peer) admit(from string) bool {
	if m, ok := p.cfg.Find(from); !ok || !m.GossipAgent {
		return false
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	return p.memberLimits.of(from, memberRate, memberBurst).Allow() && p.totalLimit.Allow()
}

// deliverAnswer passes an answer to the request that waits for it, here or on the agent that it relays for.
func (p *Peer) deliverAnswer(a answer) {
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

// answer handles a request, and sends the result by UDP or TCP, as the request asks. It goes to the
// known address of the member that the request names. A request for a third member is relayed.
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
			p.recordSend(req.From, p.net.Send(to.Addr, req.From, msg))
		}
		return
	}

	// TCP can block, so the answer gets its own goroutine.
	p.spawn(func() {
		msg, sent, ok := p.backlog.add(req.From, p.stop, func() []byte { return p.reply(req) })
		if !ok {
			p.count("dropped")
			return
		}
		defer sent()
		if msg != nil {
			p.recordSend(req.From, p.net.SendReliable(to.Addr, req.From, msg))
		}
	})
}

// reply returns the encoded answer to a request. Without a valid token, the answer must not be
// longer than the request. So the result is nil if the request was too short even for an error.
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

// recordSend records the result of sending a message: it logs an error, and counts a success.
func (p *Peer) recordSend(to string, err error) {
	if err != nil {
		p.cfg.Log.Debug("cannot send to a member", "node", to, "err", err)
		return
	}
	p.count("answered")
}

// handle runs the handler for a request, and returns an answer that fits the allowed length. That
// is the length of the request, or MaxLarge if the request has a valid token.
func (p *Peer) handle(req request) wire.Answer {
	a := wire.Answer{ID: req.ID, From: p.cfg.Self}
	if req.Flags&wire.FlagToken != 0 {
		valid := p.admitLarge(&req) // removes the token, and raises req.length
		if !valid {
			a.Status = wire.StatusBadToken
			return a
		}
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
		// Report the needed length, so that the member can pad its next request.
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
	paced bool // the request waits for its turn
}

const defaultLength = 256

// Reply is the answer to a request.
type Reply struct {
	Body     []byte
	Sent     time.Time // time of the last attempt, which is assumed to be the answered one
	Received time.Time
	Size     int  // bytes of the whole answer
	NoUDP    bool // Call got no answer by UDP
}

// Middle returns the estimated time at which the member answered.
func (r Reply) Middle() time.Time { return r.Sent.Add(r.Received.Sub(r.Sent) / 2) }

// Ask sends a request to a member and waits for the answer until ctx ends. A request to this agent
// itself calls the handler. The error is ErrUnknownMember, ErrStock, ErrNoAnswer, ErrUnknownKind,
// ErrTooLong, ErrStopped, a *RefusedError, a *WrongMemberError, or an error of the network.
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

	// An answer may not be longer than its request, so the request is padded to o.Length. If the caller
	// has set no length or allows growth, a request that proves too short is repeated below.
	mayGrow := o.grow || o.Length == 0
	if o.Length == 0 {
		o.Length = defaultLength
	}

	a, r, err := p.exchange(ctx, m, name, kind, body, o)
	if err == nil && mayGrow && a.Status == wire.StatusTooLong {
		// The body has the length that the answer needs. Pad the request to it, and ask again.
		needed, n := binary.Uvarint(a.Body)
		if n > 0 && needed <= MaxPacket {
			o.Length = int(needed)
			a, r, err = p.exchange(ctx, m, name, kind, body, o)
		}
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

// askSelf answers a request to this agent itself, without the network.
func (p *Peer) askSelf(kind uint8, body []byte) (Reply, error) {
	h, ok := p.handlers[kind]
	if !ok {
		return Reply{}, ErrUnknownKind
	}
	sent := time.Now()
	out, err := h(p.cfg.Self, body, MaxPacket-wire.PeerOverhead-len(p.cfg.Self))
	if err != nil {
		return Reply{}, &RefusedError{err.Error()}
	}
	return Reply{Body: out, Sent: sent, Received: time.Now(), Size: len(out)}, nil
}

// exchange sends a request to the member m with the given name, and waits for the answer. It repeats
// the request as o allows, and doubles the wait each time. It returns the answer both as received,
// for its status, and as a Reply.
func (p *Peer) exchange(
	ctx context.Context, m Member, name string, kind uint8, body []byte, o Options,
) (wire.Answer, Reply, error) {
	if o.paced {
		if err := p.awaitTurn(ctx, name); err != nil {
			return wire.Answer{}, Reply{}, err
		}
	}

	// Limit the number of requests in flight.
	select {
	case p.slots <- struct{}{}:
		defer func() { <-p.slots }()
	case <-ctx.Done():
		return wire.Answer{}, Reply{}, fmt.Errorf("%w: %w", ErrNoAnswer, ctx.Err())
	case <-p.stop:
		return wire.Answer{}, Reply{}, ErrStopped
	}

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

	// The first hop is the member itself, or a relay, which gets the request inside another one.
	hop := m
	hopName := name
	if o.Via != "" {
		relay, ok := p.cfg.Find(o.Via)
		if !ok {
			return wire.Answer{}, Reply{}, ErrUnknownMember
		}
		hop = relay
		hopName = o.Via
		req.From = name // in the inner request, From names the final receiver
		req = wire.Request{ID: req.ID, Kind: kindRelay, From: p.cfg.Self, Body: req.Encode(0)}
	}
	msg := req.Encode(o.Length)

	// All attempts share one ID, so a late answer to an earlier attempt counts too.
	answers := make(chan answer, 1)
	p.mu.Lock()
	p.pending[req.ID] = answers
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		delete(p.pending, req.ID)
		p.mu.Unlock()
	}()

	wait := o.Wait
	if wait <= 0 {
		wait = defaultWait
	}
	tries := o.Tries
	if tries <= 0 {
		tries = defaultTries
	}

	timer := time.NewTimer(wait) // each try resets it
	defer timer.Stop()
	for range tries {
		sent := time.Now()
		if err := p.send(ctx, hop, hopName, msg, o.ByStream); err != nil {
			return wire.Answer{}, Reply{Sent: sent}, err
		}
		p.count("asked")
		timer.Reset(p.stretched(wait))
		wait *= 2

		select {
		case a := <-answers:
			if a.From != name && a.From != hopName {
				return wire.Answer{}, Reply{}, &WrongMemberError{Asked: name, Answered: a.From}
			}
			return a.Answer, Reply{
				Body:     a.Body,
				Sent:     sent,
				Received: a.at,
				Size:     a.size,
			}, nil
		case <-timer.C:
			// No answer in time: try again.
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
	started := p.spawn(func() { done <- p.net.SendReliable(m.Addr, name, msg) })
	if !started {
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

// stretched lengthens a time limit while the agent is overloaded, because requests that are
// repeated too early add to the load.
func (p *Peer) stretched(limit time.Duration) time.Duration {
	return limit * time.Duration(p.cfg.Slowdown())
}

func newID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])
}
