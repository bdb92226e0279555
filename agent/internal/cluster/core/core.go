package core

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// ErrStopped is the result of requests to a stopped core.
var ErrStopped = errors.New("the agent is shutting down")

// Network is the gossip layer. Its methods must not block.
type Network interface {
	// Send sends a message to one member, without a guarantee that it arrives.
	Send(to netip.AddrPort, node string, msg []byte) error
	// Broadcast queues a message for all members. sent, if not nil, is closed when it has been
	// sent.
	Broadcast(q state.Queue, msg []byte, sent chan<- struct{})
}

// Config connects a core to the other packages. Its functions are called from the core's goroutine
// and must not block, unless stated otherwise.
type Config struct {
	State *state.State
	// View receives the members.
	View *view.Store
	// Emit receives the events, in order.
	Emit func(event.Event)
	// Internal runs a key query and returns the answer. It may block: queries run one after the
	// other in a goroutine of their own, because they may write a file.
	Internal func(q state.InternalQuery) (answer []byte)
	// Reconnect tries to rejoin a failed member. It may block: attempts run one after the other in
	// a goroutine of their own.
	Reconnect func(name string, addr netip.AddrPort)
	// Stores returns wire.PushPull.Stores and Shared. It may be nil.
	Stores func() (ids []string, shared bool)
	// Site returns wire.PushPull.Site. It may be nil.
	Site func() string
	// Intent receives the join and leave intents that this agent sends or passes on. It may be nil.
	Intent func(wire.Message)
	// Exchanged is called after state was exchanged with another member. It may be nil.
	Exchanged func()
	// EventsSkipped receives the time up to which user events are ignored, and what is known of them.
	// It may be nil.
	EventsSkipped func(upTo lamport.Time, history event.History)
	// Reaped is called when a member is removed.
	Reaped func(name string)
	// Departed is called when a member has left that is not in the list. It may be nil.
	Departed func(name string, addr netip.AddrPort)
	// Quit is called when another agent has won the conflict about this agent's name. The agent
	// must stop.
	Quit func(reason string)
	// Probe checks whether a node with this agent's name answers at an address, and posts a
	// state.Probed. It must not wait for the answer.
	Probe func(addr netip.AddrPort)
	// Metric records a metric.
	Metric func(state.Metric)
	Log    hclog.Logger
}

// Core owns the state machine. Safe for concurrent use.
type Core struct {
	cfg     Config
	net     Network
	inbox   *inbox
	queries map[queryID]*Query     // used only by loop
	limit   eventLimit             // used only by loop
	slow    map[string]chan func() // queues of work that may block, by kind
	members atomic.Int64           // number of members of every status
	time    atomic.Uint64          // Lamport time of the member clock
	steps   atomic.Uint64
	stop    chan struct{}
	once    sync.Once
	running sync.WaitGroup
}

// New returns a core. It queues inputs until Start.
func New(cfg Config) *Core {
	c := &Core{
		cfg:     cfg,
		inbox:   newInbox(),
		queries: map[queryID]*Query{},
		limit:   newEventLimit(),
		slow:    map[string]chan func(){},
		stop:    make(chan struct{}),
	}
	c.members.Store(1)
	return c
}

// Start runs the core.
func (c *Core) Start(net Network) {
	c.net = net
	for _, kind := range []string{slowInternal, slowReconnect} {
		work := make(chan func(), slowDepth)
		c.slow[kind] = work
		c.running.Go(func() { c.work(work) })
	}
	c.running.Go(c.loop)
}

// Stop ends the core and waits for it. Pending requests return ErrStopped.
func (c *Core) Stop() {
	c.once.Do(func() {
		pending := c.inbox.close()
		close(c.stop)
		for _, it := range pending {
			if it.reply != nil {
				it.reply <- reply{err: ErrStopped}
			}
		}
	})
	c.running.Wait()
}

// Post queues inputs, in order. It never blocks.
func (c *Core) Post(in ...state.Input) {
	items := make([]item, len(in))
	for i := range in {
		items[i].in = in[i]
	}
	c.inbox.put(items...)
}

// Sync waits until all earlier inputs are applied and published.
func (c *Core) Sync(ctx context.Context) error { return c.Do(ctx, state.Tick{}, 0) }

// NumMembers returns the number of members of every status, this agent included.
func (c *Core) NumMembers() int { return int(c.members.Load()) }

// MemberTime returns the Lamport time of the member clock.
func (c *Core) MemberTime() lamport.Time { return lamport.Time(c.time.Load()) }

// Steps returns how many inputs the core has taken from its inbox.
func (c *Core) Steps() uint64 { return c.steps.Load() }

// Inspect runs f with exclusive access to the state. It returns false if the core has stopped.
func (c *Core) Inspect(f func(*state.State)) bool {
	done := make(chan reply, 1)
	if !c.inbox.put(item{call: func() { f(c.cfg.State) }, reply: done}) {
		return false
	}
	// Either loop or Stop replies. After an earlier return, f could still write the caller's variables.
	return (<-done).err == nil
}

// LocalState returns this agent's half of a push/pull, or nil if the core has stopped.
func (c *Core) LocalState() []byte {
	var msg *wire.PushPull
	if !c.Inspect(func(s *state.State) { msg = s.LocalState() }) {
		return nil
	}
	if c.cfg.Stores != nil {
		msg.Stores, msg.Shared = c.cfg.Stores()
	}
	if c.cfg.Site != nil {
		msg.Site = c.cfg.Site()
	}
	return wire.Encode(msg)
}

// loop is the goroutine that owns the state. It wakes when the inbox has items or a timer of the
// state machine is due. It applies inputs in batches and publishes once per batch. Otherwise a
// burst of ten thousand joins would make ten thousand snapshots.
func (c *Core) loop() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	defer func() {
		for id := range c.queries {
			c.endQuery(id)
		}
	}()

	for {
		var afterPublish []func() // run after the view is published
		select {
		case <-c.inbox.wake:
			// The items are taken below, as after a tick.
		case <-timer.C:
			afterPublish = c.step(item{in: state.Tick{}}, afterPublish)
		case <-c.stop:
			return
		}

		items, dropped := c.inbox.take()
		if dropped > 0 {
			c.cfg.Metric(state.Metric{Name: "gossip.inbox.dropped", Value: float64(dropped)})
			c.cfg.Log.Warn("dropped messages: they arrive faster than this agent can process them", "count", dropped)
		}
		for _, it := range items {
			afterPublish = c.step(it, afterPublish)
			c.steps.Add(1)
		}

		c.publish()
		c.time.Store(uint64(c.cfg.State.Clocks().Member))
		for _, f := range afterPublish {
			f()
		}

		now := time.Now()
		untilTick := c.cfg.State.Next(now).Sub(now)
		timer.Reset(max(untilTick, time.Millisecond))
	}
}

// publish publishes the members if they changed.
func (c *Core) publish() {
	if !c.cfg.State.Changed() {
		return
	}
	members := c.cfg.State.Members()
	c.members.Store(int64(len(members)))
	c.cfg.View.Publish(members)
}
