package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// The defaults of WatcherConfig.
const (
	DefaultResync     = 30 * time.Second
	DefaultMinBackoff = 200 * time.Millisecond
	DefaultMaxBackoff = 10 * time.Second
)

// maxPause is the maximum pause of a Watcher between two views. The pause is as long as a view
// takes, or a multiple of it. So a large cluster with many changes costs at most half of the time of
// one connection.
const maxPause = time.Second

// memberEvents is the filter for an agent that does not know api.FilterRevision.
const memberEvents = "member-join,member-leave,member-failed,member-update,member-reap"

// WatcherConfig configures a Watcher. The zero value follows the agent at api.DefaultAddr.
type WatcherConfig struct {
	Client Config
	// Services are the exact names of the services whose instances Member.Registered has. nil means
	// all, and an empty list none. Changes of other services cause no view. With a current agent,
	// they cause no traffic either. All members are listed in any case.
	Services []string
	// AnyCase is [api.WatchRequest.AnyCase].
	AnyCase bool
	// Require names more services that the token must be allowed to read, as for CheckServices. Without
	// that right, the watcher does not connect. Services and Failover are always required.
	Require []string
	// External adds the hosts of external services to the members: see [api.Member.External].
	External bool
	// Failover names the services whose failover rules apply: see [api.WatchRequest.Failover]. It
	// requires External. An agent that does not know sites ignores it, and View.Datacenter is empty.
	Failover []string
	// AllSites is [api.WatchRequest.AllSites].
	AllSites bool
	// Suspects fills View.Suspects.
	Suspects bool
	// Resync is how often the view is confirmed if nothing changes; 0 means DefaultResync. An agent
	// that does not answer is noticed within this time plus Client.Timeout.
	Resync time.Duration
	// MinBackoff and MaxBackoff limit the pause before the next attempt to connect. It doubles with
	// each failure, and up to half of it is left out at random. 0 means the defaults.
	MinBackoff, MaxBackoff time.Duration
	// Rest is the pause between two views, as a multiple of the time that a view takes; 0 means 1.
	// A higher value saves work if a large cluster changes often.
	Rest int
	// Logger receives a line for each connection that is opened or closed, and for each new error.
	// Optional.
	Logger *slog.Logger
}

// View is the state of a Watcher. It is immutable: do not modify Members or their contents.
type View struct {
	// Members are the members of the last list, of every status, sorted by name. While Connected is
	// false, they are the last known ones. Before the first list they are nil.
	Members []api.Member
	// Connected means that there is a connection, and that Members were listed on it.
	Connected bool
	Since     time.Time // start of the connection, or end of the last one
	Updated   time.Time // when the agent last confirmed Members; zero before the first list
	Err       error     // why there is no connection, after an attempt
	// Confidence is how reliable the list is; nil if the agent does not report it, as Serf. It
	// applies to a Connected view only.
	Confidence *api.Confidence
	// Suspects is [api.WatchRecord.Suspects], if WatcherConfig.Suspects is set. It applies to a
	// Connected view only.
	Suspects []string
	// Node is the name of the agent's own member; empty before the first list or if it is unknown.
	Node string
	// Datacenter is that of the agent; empty before the first list, or if it does not know sites.
	Datacenter string
	// Rev is the number of the view. It does not change with a list without changes, nor with a
	// failed attempt that has the same error as the one before.
	Rev uint64
}

// Steady returns the members for programs that direct traffic to them: alive members that are
// damped have the status failed. Do not modify the result.
//
// This can leave a service without instances. [api.Candidates] with [service.Select] does not.
func (v View) Steady() []api.Member {
	damped := func(m api.Member) bool { return m.Damped && m.Status == api.StatusAlive }
	if !slices.ContainsFunc(v.Members, damped) {
		return v.Members
	}
	members := slices.Clone(v.Members)
	for i := range members {
		if damped(members[i]) {
			members[i].Status = api.StatusFailed
		}
	}
	return members
}

// Watcher follows the members of one agent, and reconnects after errors. It gets the full state
// once for each connection, and then only changes. Each view is one revision of the agent.
//
// Serf agents do not send changes. There, the Watcher lists the members again
// after each event. Changes of a Serf agent show after a second or more, because it coalesces
// member events.
type Watcher struct {
	cfg WatcherConfig

	mu      sync.Mutex
	running bool
	view    View
	changed chan struct{} // closed when view is replaced by one of a higher Rev
}

// NewWatcher returns a Watcher. Call Run to start it.
func NewWatcher(cfg WatcherConfig) *Watcher {
	if cfg.Resync <= 0 {
		cfg.Resync = DefaultResync
	}
	if cfg.MinBackoff <= 0 {
		cfg.MinBackoff = DefaultMinBackoff
	}
	if cfg.MaxBackoff <= 0 {
		cfg.MaxBackoff = DefaultMaxBackoff
	}
	cfg.MaxBackoff = max(cfg.MaxBackoff, cfg.MinBackoff)

	cfg.Services = slices.Clone(cfg.Services)
	cfg.Failover = slices.Clone(cfg.Failover)
	cfg.Require = slices.Clone(cfg.Require)

	cfg.Rest = max(cfg.Rest, 1)
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Watcher{cfg: cfg, changed: make(chan struct{})}
}

// Watch returns the newest view and a channel that is closed when one of a higher Rev exists.
func (w *Watcher) Watch() (View, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.view, w.changed
}

// Run follows the agent until ctx ends, and returns the error of ctx. All goroutines of the Watcher
// have ended then. It can be called only once.
func (w *Watcher) Run(ctx context.Context) error {
	w.mu.Lock()
	alreadyStarted := w.running
	w.running = true
	w.mu.Unlock()
	if alreadyStarted {
		return errors.New("client: the watcher runs already, or did")
	}

	backoff := w.cfg.MinBackoff
	for {
		listed, err := w.follow(ctx)
		if ctx.Err() != nil {
			w.disconnected(ctx.Err())
			return ctx.Err()
		}
		isNewError := w.disconnected(err)
		if isNewError {
			w.cfg.Logger.Warn("not connected to the agent", "addr", w.cfg.Client.Addr, "error", err)
		}

		// Pause before the next attempt. A connection that has worked resets the backoff.
		if listed {
			backoff = w.cfg.MinBackoff
		}
		pause := backoff - rand.N(backoff/2+1)
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			// The next attempt fails at once, and ends the loop.
		}
		backoff = min(2*backoff, w.cfg.MaxBackoff)
	}
}

// follow connects and publishes views until the connection fails or ctx ends. listed reports
// whether there was a list.
func (w *Watcher) follow(ctx context.Context) (listed bool, err error) {
	c, err := Dial(ctx, w.cfg.Client)
	if err != nil {
		return false, err
	}
	defer func() { _ = c.Close() }() // it never fails

	// If the agent refuses the statistics, it is treated as one without api.CommandWatch.
	status, err := agentstatus.Read(ctx, c)
	var refusal *RemoteError
	if err != nil && !errors.As(err, &refusal) {
		return false, err
	}

	from := origin{node: status.Name, datacenter: status.Datacenter}
	if !status.SupportsWatch {
		return w.followLists(ctx, c, from)
	}
	return w.followChanges(ctx, c, from)
}

// origin names the agent of a view.
type origin struct{ node, datacenter string }

// followChanges subscribes to the changes of an agent with api.CommandWatch, and publishes complete
// revisions as views. It returns when the watch fails, the agent stays silent, or ctx ends. listed
// reports whether it has published a view.
func (w *Watcher) followChanges(ctx context.Context, c *Client, from origin) (listed bool, err error) {
	state := newReplica()
	since := time.Now()
	heartbeat := max(w.cfg.Resync, api.MinHeartbeat)
	req := api.WatchRequest{
		Services:    w.cfg.Services,
		AllServices: w.cfg.Services == nil,
		AnyCase:     w.cfg.AnyCase,
		External:    w.cfg.External,
		Heartbeat:   heartbeat,
		Failover:    w.cfg.Failover,
		AllSites:    w.cfg.AllSites,
		Suspects:    w.cfg.Suspects,
	}

	if err := c.CheckServices(ctx, w.cfg.Require...); err != nil {
		return false, err
	}
	if _, err := c.subscribe(ctx, api.CommandWatch, req, state); err != nil {
		return false, explainScope(err, w.cfg.Services)
	}

	// The first list is due at once. After that, the agent may be silent until its next heartbeat.
	maxSilence := c.timeout
	for {
		select {
		case <-state.updated:
			// A record has arrived, or the watch has ended.
		case <-time.After(maxSilence):
			return listed, fmt.Errorf("%s: waiting for the agent at %s: %w",
				api.CommandWatch, c.addr, context.DeadlineExceeded)
		case <-ctx.Done():
			return listed, ctx.Err()
		}

		// Publish a complete revision even if the watch has failed after it.
		start := time.Now()
		revision, ok, err := state.take()
		if ok {
			listed = true
			maxSilence = heartbeat + c.timeout
			w.publish(revision, from, since)
		}
		if err != nil {
			return listed, err
		}
		w.rest(ctx, start)
	}
}

// followLists follows an agent without api.CommandWatch: it lists all members after each event, and
// at least every Resync. Events only trigger a new list, so a lost or late event costs time but
// causes no error. listed reports whether it has published a view.
func (w *Watcher) followLists(ctx context.Context, c *Client, from origin) (listed bool, err error) {
	// Subscribe first, so that no change after the list is missed.
	events, err := subscribeMembers(ctx, c)
	if err != nil {
		return false, err
	}

	since := time.Now()
	resync := time.NewTimer(w.cfg.Resync)
	defer resync.Stop()
	for {
		start := time.Now()
		members, confidence, err := c.View(ctx)
		if err != nil {
			return listed, err
		}
		sort.Slice(members, func(i, j int) bool { return members[i].Name < members[j].Name })
		w.selectServices(members)
		listed = true
		w.publish(View{Members: members, Confidence: confidence}, from, since)

		resync.Reset(w.cfg.Resync)
		w.rest(ctx, start)
		select {
		case _, ok := <-events.C():
			if !ok {
				return listed, events.Err()
			}
			if err := drain(events); err != nil {
				return listed, err
			}
		case <-resync.C:
			// No event has arrived. List the members to confirm the view.
		case <-ctx.Done():
			return listed, ctx.Err()
		}
	}
}

// rest pauses after a view whose work began at start.
func (w *Watcher) rest(ctx context.Context, start time.Time) {
	pause := min(time.Duration(w.cfg.Rest)*time.Since(start), maxPause)
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	}
}

// selectServices removes the instances that WatcherConfig.Services does not select.
func (w *Watcher) selectServices(members []api.Member) {
	if w.cfg.Services == nil {
		return
	}
	for n := range members {
		var selected []service.Instance
		for _, i := range members[n].Registered {
			selects := func(name string) bool {
				return name == i.Name || (w.cfg.AnyCase && service.Query{Name: name}.Selects(i.Name))
			}
			if slices.ContainsFunc(w.cfg.Services, selects) {
				selected = append(selected, i)
			}
		}
		members[n].Registered = selected
	}
}

// subscribeMembers subscribes to revisions, or with a Serf agent to member events.
func subscribeMembers(ctx context.Context, c *Client) (*EventStream, error) {
	events, err := c.Stream(ctx, api.FilterRevision)
	if errors.Is(err, api.ErrInvalidFilter) {
		return c.Stream(ctx, memberEvents)
	}
	return events, err
}

// drain reads all waiting events, because one list covers them.
func drain(events *EventStream) error {
	for {
		select {
		case _, ok := <-events.C():
			if !ok {
				return events.Err()
			}
		default:
			return nil
		}
	}
}

// publish completes next, which has what the agent has sent, and makes it the newest view. since is
// the start of the connection. If nothing has changed, the view keeps its Rev, and readers are not
// woken.
func (w *Watcher) publish(next View, from origin, since time.Time) {
	if last, _ := w.Watch(); !last.Connected {
		w.cfg.Logger.Info("connected to the agent", "addr", w.cfg.Client.Addr, "members", len(next.Members))
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	next.Connected = true
	next.Since = since
	next.Updated = time.Now()
	next.Node = from.node
	next.Datacenter = from.datacenter
	next.Rev = w.view.Rev

	if w.view.Connected && sameContent(w.view, next) {
		next.Members = w.view.Members // readers may compare pointers
		w.view = next
		return
	}
	w.replace(next)
}

// sameContent reports whether an agent has sent the same in both views.
func sameContent(a, b View) bool {
	if a.Node != b.Node || !sameConfidence(a.Confidence, b.Confidence) {
		return false
	}
	return slices.Equal(a.Suspects, b.Suspects) && slices.EqualFunc(a.Members, b.Members, sameMember)
}

// sameConfidence reports whether the values are equal.
func sameConfidence(a, b *api.Confidence) bool {
	return a == b || (a != nil && b != nil && *a == *b)
}

func sameMember(a, b api.Member) bool { return a.Equal(&b) }

// disconnected publishes why there is no connection, and keeps the members. It reports whether the
// error is new.
func (w *Watcher) disconnected(err error) (isNewError bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	next := w.view
	if next.Connected {
		next.Since = time.Now()
	}
	next.Connected = false
	next.Err = err

	repeated := !w.view.Connected && w.view.Err != nil && w.view.Err.Error() == err.Error()
	if repeated {
		w.view = next
		return false
	}
	w.replace(next)
	return true
}

// replace publishes the next view. The caller holds mu.
func (w *Watcher) replace(next View) {
	next.Rev = w.view.Rev + 1
	w.view = next
	close(w.changed)
	w.changed = make(chan struct{})
}
