// Package update changes the instances of a service on this agent without failed requests:
//
//	u, err := updater.Begin(ctx, request) // drains, and waits until no traffic arrives
//	defer u.Close()
//	change()
//	_, err = u.Verify(ctx) // waits until the checks pass the gate
//	err = u.Finish(ctx) // ends the drain, and waits until the load balancers use the instances
//
// After a failed Verify the instances are still drained, so the caller can undo its change and call
// Verify again. The drain is a registry.Lease: it is never saved, and independent of the drain of an
// operator. Without an update, the package has no goroutine and sends nothing.
package update

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/update/balancer"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/gate"
)

// DefaultBalancerTimeout is the default of Request.BalancerTimeout.
const DefaultBalancerTimeout = api.DefaultBalancerTimeout

// Errors of Begin. The service was not changed.
var (
	ErrUnknownService = errors.New("unknown service")
	ErrBusy           = registry.ErrLeased
	ErrTooFew         = errors.New("too few instances would serve")
	ErrQueued         = errors.New("other hosts are updating the service")
	ErrUnconfirmed    = errors.New("load balancers have not confirmed")
)

// Config sets up an Updater.
type Config struct {
	Self     string
	Registry *registry.Registry
	View     *view.Store
	// Call is peer.Peer.Call. Updater.Answer must handle peer.KindServing.
	Call func(ctx context.Context, member string, kind uint8, body []byte, o peer.Options) (peer.Reply, error)
	// Confirm is balancer.Balancers.Confirm. Optional.
	Confirm func(context.Context, balancer.Change) (balancer.Result, error)
	// Parts is balancer.Balancers.Parts. Optional.
	Parts func(service string) []balancer.Part
	// Uses is balancer.Balancers.Uses. Optional.
	Uses func(service string) bool
	Log  hclog.Logger
}

// Updater updates the services of this agent. Safe for concurrent use.
type Updater struct {
	cfg Config

	mu     sync.Mutex
	clock  uint64            // Lamport clock of the tickets
	claims map[string]uint64 // by ID of an instance: the ticket of the update that claims it
}

// New returns an Updater.
func New(cfg Config) *Updater { return &Updater{cfg: cfg, claims: map[string]uint64{}} }

// Request describes an update.
type Request struct {
	// Service is a name or an ID. All instances of this agent that match are updated together.
	Service string
	// Select, if set, selects the instances in place of Service. There may be none.
	Select Selection
	// IgnoreChecks has the IDs or names of checks that may become worse.
	IgnoreChecks []string
	// Before, if set, has the checks as an earlier update has noted them.
	Before *gate.Baseline
	// Patience is how long Verify waits for checks that were critical before, if they keep all instances
	// out of traffic. With 0, no check may stay critical.
	Patience time.Duration
	// MinHealthy is how many other instances of the service must serve. It also holds if several
	// agents begin at the same instant. It applies until the drain is complete, but not to instances
	// that do not serve anyway.
	MinHealthy int
	// Queue, if it is set, lets at most a quarter of the instances be updated at once. The update waits
	// so long for each group of updates that can be ahead of it. That time does not count towards Wait.
	// Nor does it shorten the command's -timeout: a command that is stopped halfway leaves its
	// instance down.
	Queue *time.Duration
	// NotLast has the names of services of which another instance must serve until the drain is complete.
	NotLast []string
	// TakeTurns has the names of services whose last serving instances wait for updates of the others.
	// Unlike with NotLast, they are drained at once if the others are out for another reason.
	TakeTurns []string
	// Wait is how long Begin waits for other instances, and for another update of the same ones.
	Wait time.Duration
	// Drain is the minimum time from the start of the drain until Begin returns, for clients of DNS
	// and HTTP. It is skipped if the instances were critical.
	Drain time.Duration
	// NoDrain leaves the instances in traffic.
	NoDrain bool
	// BalancerTimeout limits each wait for the load balancers; 0 means DefaultBalancerTimeout.
	BalancerTimeout time.Duration
	// Force turns missing confirmations of load balancers, an unreliable view of the cluster, and a
	// turn that has not come into warnings. Use it to undo a change on an agent that may be isolated.
	Force bool
	// Unconfirmed is Force only for load balancers that do not confirm the drain. The others must
	// still use the instances afterwards.
	Unconfirmed bool
	// Progress receives a line for the user about each step, and warnings. Calls do not overlap.
	// Optional.
	Progress func(text string, warning bool)
	// Waiting receives what the update waits for, also repeatedly. Optional.
	Waiting func(code, text string)
	// Waited is called after each pause in which Begin waits for its turn. Optional.
	Waited func()
	// AfterTurn, if it is set, returns the context for the rest of Begin, once the turn has come.
	AfterTurn func() context.Context
}

// The codes of Request.Waiting.
const (
	WaitUpdate   = "other-update"
	WaitTurn     = "other-instances"
	WaitBalancer = "load-balancer"
	WaitChecks   = "checks"
)

// Update is an update in progress. Close may be called from any goroutine, the other methods from
// one at a time.
type Update struct {
	updater   *Updater
	req       Request
	selected  Selection
	ids       []string  // at the start
	waitEnd   time.Time // of Request.Wait
	lease     *registry.Lease
	before    *gate.Baseline // nil for the drain of an operator
	permanent bool           // the drain stays until an operator ends it

	claimed     atomic.Bool // false if it shares the drain, and so the claim, of a rollout
	unconfirmed bool        // see DrainUnconfirmed
	verified    bool        // the last Verify succeeded
	replaced    []string    // the IDs of instances that have registered again with another ID
	awaited     []string    // the names of the parts in which it has waited for another update

	mu                sync.Mutex
	closed            bool
	invalidateOnClose bool // the instances are drained, and may have changed since their checks ran
}

// Begin is Open and Drain. After an error, the update is closed.
func (up *Updater) Begin(ctx context.Context, req Request) (*Update, error) {
	u, err := up.Open(ctx, req)
	if err != nil {
		return nil, err
	}
	if err := u.Drain(ctx); err != nil {
		u.Close()
		return nil, err
	}
	return u, nil
}

// Open waits until no other update has the instances, and notes their checks. ctx limits only this
// call: the caller must call Close.
func (up *Updater) Open(ctx context.Context, req Request) (*Update, error) {
	selected := req.Select
	if selected == nil {
		selected = func(s registry.Service) bool { return s.Name == req.Service || s.ID == req.Service }
	}
	u, err := up.prepare(req, selected)
	if err != nil {
		return nil, err
	}

	if err := u.acquire(ctx); err != nil {
		return nil, err
	}
	if err := u.noteBaseline(ctx); err != nil {
		u.Close()
		return nil, err
	}
	return u, nil
}

// prepare checks a request and selects its instances.
func (up *Updater) prepare(req Request, selected Selection) (*Update, error) {
	if req.MinHealthy < 0 || req.Wait < 0 || req.Drain < 0 || req.BalancerTimeout < 0 {
		return nil, errors.New("the minimum of healthy instances and the times of an update must not be negative")
	}

	req.BalancerTimeout = cmp.Or(req.BalancerTimeout, DefaultBalancerTimeout)
	u := &Update{updater: up, req: req, selected: selected, waitEnd: time.Now().Add(req.Wait)}
	for _, s := range up.Services(selected) {
		u.ids = append(u.ids, s.ID)
	}
	if len(u.ids) == 0 && req.Select == nil {
		return nil, fmt.Errorf("%w: %q is not defined on this agent (services of tags cannot be updated)",
			ErrUnknownService, req.Service)
	}
	return u, nil
}

// Share lets a second update of the instances begin until Verify is called, as a handler of a
// rollout may do. Verify waits for its end.
func (u *Update) Share() { u.lease.Share(true) }

// acquire waits until no other update has the instances.
func (u *Update) acquire(ctx context.Context) (err error) {
	start := time.Now()
	for {
		u.lease, err = u.updater.cfg.Registry.Lease(u.ids)
		if err == nil {
			return nil
		}

		u.reportWait(WaitUpdate, err.Error())
		if !time.Now().Before(u.waitEnd) {
			return err
		}
		delay := min(pause(start), time.Until(u.waitEnd))
		if u.pauseForTurn(ctx, delay) != nil {
			return err
		}
	}
}

// pauseForTurn sleeps between two attempts to get the turn.
func (u *Update) pauseForTurn(ctx context.Context, d time.Duration) error {
	err := life.Sleep(ctx, d)
	if err == nil && u.req.Waited != nil {
		u.req.Waited()
	}
	return err
}

// Close ends the drain without waiting. Unless Finish has ended it before, the instances are
// critical until their checks have new results. Later calls do nothing.
func (u *Update) Close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.closed {
		return
	}
	u.closed = true
	if u.invalidateOnClose {
		u.lease.Invalidate()
	}
	if u.claimed.Load() {
		u.updater.unclaim(u.ids) // first, so that it cannot remove the claim of the next update
	}
	u.lease.Release()
}

// services returns the present state of the instances.
func (u *Update) services() []registry.Service {
	ids := u.ids
	if u.lease != nil {
		ids = u.lease.IDs()
	}
	return u.updater.Services(func(s registry.Service) bool { return slices.Contains(ids, s.ID) })
}

func (u *Update) report(format string, args ...any) {
	if u.req.Progress != nil {
		u.req.Progress(fmt.Sprintf(format, args...), false)
	}
}

func (u *Update) reportWait(code, text string) {
	if u.req.Waiting != nil {
		u.req.Waiting(code, text)
	}
}

func (u *Update) warn(text string) {
	u.updater.cfg.Log.Warn("an update continues despite a problem", "service", u.req.Service, "problem", text)
	if u.req.Progress != nil {
		u.req.Progress(text, true)
	}
}

// tolerate turns an error into a warning if the request has Force.
func (u *Update) tolerate(err error) error {
	if err == nil || !u.req.Force {
		return err
	}
	u.warn(err.Error())
	return nil
}

// classify returns the state of an instance of this agent.
func classify(s registry.Service) (service.State, string) {
	return service.Classify(service.Node{Status: view.StatusAlive.String()}, s.Instance)
}

// pause returns the time until the next attempt of a wait that began at start. It prolongs the wait
// by about 5 %.
func pause(start time.Time) time.Duration {
	return min(max(time.Since(start)/20, 10*time.Millisecond), time.Second)
}
