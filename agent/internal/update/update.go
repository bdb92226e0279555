// Package update changes the instances of a service on this agent without failed requests:
//
//	u, err := updater.Begin(ctx, request) // drains, and waits until no traffic arrives
//	defer u.Close()
//	change()
//	err = u.Verify(ctx) // waits for passing checks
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
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/gate"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/update/balancer"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// DefaultBalancerTimeout is the default of Request.BalancerTimeout.
const DefaultBalancerTimeout = api.DefaultBalancerTimeout

// Errors of Begin. The service was not changed.
var (
	ErrUnknownService = errors.New("unknown service")
	ErrBusy           = registry.ErrLeased
	ErrTooFew         = errors.New("too few instances would serve")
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
	Log     hclog.Logger
}

// Updater updates the services of this agent. Safe for concurrent use.
type Updater struct {
	cfg Config

	mu     sync.Mutex
	clock  uint64            // Lamport clock of the tickets
	claims map[string]uint64 // by ID of the instance; see quorum.go
}

// New returns an Updater.
func New(cfg Config) *Updater { return &Updater{cfg: cfg, claims: map[string]uint64{}} }

// Request describes an update.
type Request struct {
	// Service is a name or an ID. All instances of this agent that match are updated together.
	Service string
	// MinHealthy is how many other instances of the service must serve. It also holds if several
	// agents begin at the same instant. It does not apply to instances that do not serve anyway.
	MinHealthy int
	// Wait is how long Begin waits for MinHealthy, and for another update of the same instances.
	Wait time.Duration
	// Drain is the minimum time from the start of the drain until Begin returns, for clients of DNS
	// and HTTP. It is skipped if the instances were critical.
	Drain time.Duration
	// NoDrain leaves the instances in traffic.
	NoDrain bool
	// BalancerTimeout limits each wait for the load balancers; 0 means DefaultBalancerTimeout.
	BalancerTimeout time.Duration
	// Force turns missing confirmations of load balancers, and an unreliable view of the cluster,
	// into warnings. Use it to undo a change on an agent that may be isolated.
	Force bool
	// Progress receives a line for the user about each step, and warnings. Calls do not overlap.
	// Optional.
	Progress func(text string, warning bool)
}

// Update is an update in progress. Close may be called from any goroutine, the other methods from
// one at a time.
type Update struct {
	updater *Updater
	req     Request
	ids     []string
	lease   *registry.Lease

	verified bool // the last Verify succeeded

	mu      sync.Mutex
	closed  bool
	suspect bool // the instances are drained, and may have changed since their checks ran
}

// Begin drains the instances, and returns when they get no traffic. ctx limits only this call: the
// caller must call Close. After an error, the drain has ended.
func (up *Updater) Begin(ctx context.Context, req Request) (*Update, error) {
	u, err := up.prepare(req, func(s registry.Service) bool { return matches(s, req.Service) })
	if err != nil {
		return nil, err
	}
	if err := u.begin(ctx); err != nil {
		return nil, err
	}
	u.suspect = !req.NoDrain
	up.cfg.Log.Info("an update of a service begins", "service", req.Service)
	return u, nil
}

// prepare checks a request and selects its instances.
func (up *Updater) prepare(req Request, selected func(registry.Service) bool) (*Update, error) {
	if req.MinHealthy < 0 || req.Wait < 0 || req.Drain < 0 || req.BalancerTimeout < 0 {
		return nil, errors.New("the minimum of healthy instances and the times of an update must not be negative")
	}
	req.BalancerTimeout = cmp.Or(req.BalancerTimeout, DefaultBalancerTimeout)
	u := &Update{updater: up, req: req}
	for _, s := range up.cfg.Registry.Services() {
		if selected(s) {
			u.ids = append(u.ids, s.ID)
		}
	}
	if len(u.ids) == 0 {
		return nil, fmt.Errorf("%w: %q is not defined on this agent (services of tags cannot be updated)", ErrUnknownService, req.Service)
	}
	return u, nil
}

func (u *Update) begin(ctx context.Context) error {
	if why := u.updater.cfg.View.Load().Confidence.Distrust(); why != "" && !u.req.NoDrain {
		if err := u.tolerate(fmt.Errorf("other members may not learn of the drain: %s", why)); err != nil {
			return err
		}
	}
	deadline := time.Now().Add(u.req.Wait)
	if err := u.acquire(ctx, deadline); err != nil {
		return err
	}
	err := u.awaitTurn(ctx, deadline)
	if err == nil && !u.req.NoDrain {
		err = u.drain(ctx)
	}
	if err != nil {
		u.Close()
	}
	return err
}

// acquire waits until no other update has the instances.
func (u *Update) acquire(ctx context.Context, deadline time.Time) (err error) {
	for start := time.Now(); ; {
		u.lease, err = u.updater.cfg.Registry.Lease(u.ids)
		if err == nil || !time.Now().Before(deadline) || life.Sleep(ctx, min(pause(start), time.Until(deadline))) != nil {
			return err
		}
	}
}

// Verify runs the checks of the instances at once, and repeats failed ones quickly. It returns nil
// when each has a passing or warning result from a run that started after the call, and its
// thresholds are met. If ctx ends before, the error is a *CheckError. Without checks it succeeds
// at once.
func (u *Update) Verify(ctx context.Context) error {
	u.verified = false
	u.updater.Recheck(u.has, gate.Changed)
	start := time.Now()
	retry := time.NewTimer(pause(start))
	defer retry.Stop()
	for {
		all, _, next := u.updater.cfg.Registry.Watch()
		err := unverified(all, u.ids)
		if err == nil {
			u.verified = true
			return nil
		}
		select {
		case <-next:
		case <-retry.C:
			u.updater.Retry(u.has)
			retry.Reset(pause(start))
		case <-ctx.Done():
			return err
		}
	}
}

// Finish ends the drain and any damping, and waits until the load balancers use the instances. It
// calls Verify unless that has just succeeded. Instances that an operator has taken out of traffic
// stay out; see Serving. Finish closes the update, also after an error.
func (u *Update) Finish(ctx context.Context) error {
	defer u.Close()
	if !u.verified || unverified(u.services(), u.ids) != nil {
		if err := u.Verify(ctx); err != nil {
			return err
		}
	}
	u.mu.Lock()
	closed := u.closed
	u.suspect = false
	u.mu.Unlock()
	if closed {
		return errors.New("the update has already ended")
	}
	u.lease.Undamp() // the failures were those of the version before
	u.lease.Drain(false)
	if u.req.NoDrain {
		return nil
	}
	return u.confirm(ctx, true)
}

// Serving returns why an instance of the update cannot take requests now, or nil.
func (u *Update) Serving() error {
	for _, s := range u.services() {
		if state, why := classify(s); !state.Usable() {
			return fmt.Errorf("%s gets no traffic: %s", s.ID, why)
		}
	}
	return nil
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
	if u.suspect {
		u.lease.Invalidate()
	}
	u.updater.unclaim(u.ids) // first, so that it cannot remove the claim of the next update
	u.lease.Release()
}

func (u *Update) has(s registry.Service) bool { return slices.Contains(u.ids, s.ID) }

// services returns the present state of the instances.
func (u *Update) services() []registry.Service {
	return slices.DeleteFunc(u.updater.cfg.Registry.Services(), func(s registry.Service) bool { return !slices.Contains(u.ids, s.ID) })
}

func (u *Update) report(format string, args ...any) {
	if u.req.Progress != nil {
		u.req.Progress(fmt.Sprintf(format, args...), false)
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
