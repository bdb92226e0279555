package balancer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/view"
)

const (
	// The pause between two questions is a fortieth of the time so far, within these limits.
	minPause = 8 * time.Millisecond
	maxPause = 250 * time.Millisecond
	// reportAfter is when a wait is long enough to be reported.
	reportAfter = 2 * time.Second
	// entryRoom is the maximum size of an entry in a question. Larger ones are fetched.
	entryRoom = 600
	maxNamed  = 3 // members in an error
)

// Change is a change of instances of this agent that is already published.
type Change struct {
	Service   string   // name
	Instances []string // IDs
	Serving   bool     // the instances must be in use; otherwise they must get no traffic
	Temporary bool     // see api.BalancerQuestion
	// SkipGone turns Result.Unconfirmed into warnings, and does not wait for their return.
	SkipGone bool
	// Waiting is called for each member that takes long, and again when its reason changes, at most once
	// in reportAfter. Calls do not overlap.
	Waiting func(text string)
}

// Result is the result of Confirm.
type Result struct {
	Confirmed int // load balancers
	Warnings  []string
	// Unconfirmed has a line with the remedy for each member whose load balancers may still send requests
	// to the instances, but cannot answer. With Change.Serving, these lines are warnings.
	Unconfirmed []string
}

// Confirm waits until the load balancers that use the service have followed a change. If ctx ends
// before, the error names those that have not. In a drain, one that cannot answer has returnTime
// to come back.
func (b *Balancers) Confirm(ctx context.Context, c Change) (Result, error) {
	q := question{
		ID:        rand.Uint64(),
		Service:   c.Service,
		Serving:   c.Serving,
		Temporary: c.Temporary,
		Brief:     true,
		Versions:  map[string]kv.Version{},
	}

	var entries [][]byte // for agents that have missed the change
	for _, id := range c.Instances {
		e := b.cfg.Instance(b.cfg.Self, id)
		if e == nil {
			return Result{}, fmt.Errorf("the instance %s is not published", id)
		}
		q.Versions[id] = e.Version
		entries = append(entries, e.AppendMessage(nil, b.cfg.Self, entryRoom))
	}

	names := b.members(c.Service)
	answers := b.await(ctx, names, q, entries, c)
	result, err := combine(names, answers, c)
	if !c.Serving {
		result.Warnings = append(result.Warnings, b.FailoverWarnings(c.Service)...)
	}
	return result, err
}

// members returns those with a load balancer that uses a service, sorted.
func (b *Balancers) members(service string) []string {
	var names []string
	for _, key := range b.keys(prefix, api.BalancerQuestion{Service: service}) {
		node, _ := splitKey(key)
		names = append(names, node)
	}
	return set(names)
}

// combine merges the last answers of members, which are in the same order. The error names the
// members that are still awaited. A lost load balancer, which is unreachable and not awaited any
// more, is no error. It is listed as unconfirmed in a drain. With SkipGone, or when instances return
// to traffic, it only causes a warning.
func combine(members []string, answers []answer, c Change) (r Result, err error) {
	var missing []string
	for i, a := range answers {
		r.Confirmed += a.Confirmed
		if a.Warning != "" {
			r.Warnings = append(r.Warnings, "load balancer on "+members[i]+": "+printable(a.Warning))
		}
		switch {
		case a.Lost && (c.SkipGone || c.Serving):
			r.Warnings = append(r.Warnings, unconfirmed(members[i], a.Waiting))
		case a.Lost:
			r.Unconfirmed = append(r.Unconfirmed, unconfirmed(members[i], a.Waiting))
		case a.Waiting != "":
			missing = append(missing, members[i]+": "+printable(a.Waiting))
		}
	}
	if len(missing) > 0 {
		err = errors.New(enumerate(missing))
	}
	switch {
	case err == nil:
	case slices.ContainsFunc(answers, answer.endless):
		err = fmt.Errorf("%w; to retire it, remove the service from this host; "+
			"to drain only the other services, give the ID of each", err)
	case slices.ContainsFunc(answers, func(a answer) bool { return a.Remains > 0 }):
		err = fmt.Errorf("%w; drain it without -wait, or raise -balancer-timeout to wait until its keys have moved", err)
	}
	return r, err
}

// enumerate joins the first clauses, and counts the others.
func enumerate(clauses []string) string {
	return strings.Join(phrase.Shorten(clauses, maxNamed), "; ")
}

func unconfirmed(member, why string) string {
	return fmt.Sprintf("load balancer on %s: %s; %s", member, printable(why), absenceRemedy(member))
}

// wait is the state of await for one member.
type wait struct {
	behind   bool      // it lacks the entries of the instances
	present  time.Time // when its load balancers last were not gone
	reason   string    // as last reported
	reported time.Time // or the start
}

// await asks members until each is done, its load balancers are lost, or ctx ends. It returns their
// last answers, in the order of members. entries go to the members that have missed the change.
func (b *Balancers) await(ctx context.Context, members []string, q question, entries [][]byte, c Change) []answer {
	start := time.Now()
	last := make([]answer, len(members))
	waits := slices.Repeat([]wait{{present: start, reported: start}}, len(members))
	var reporting sync.Mutex

	open := peer.AskAll(ctx, members, peer.Survey{Again: pause}, func(ctx context.Context, i int, member string) bool {
		w := &waits[i]
		q := q
		if w.behind {
			q.Entries = entries
		}
		a, silent := b.ask(ctx, member, q)

		// If a load balancer cannot be reached (Gone), it has returnTime to come back. When this agent
		// or the member gives up that wait, the load balancer is Lost.
		if a.Gone {
			a.Lost = a.Lost || b.givesUpAtOnce(c, silent) || time.Since(w.present) >= returnTime
		} else {
			a.Lost = false
			w.present = time.Now()
		}

		// Do not wait in vain for a ring. The drain could be undone just after its keys have moved,
		// which loses writes. A forced drain is not undone.
		inVain := a.endless() || (!c.SkipGone && outlasts(ctx, a.Remains))
		done := a.Waiting == "" || a.Lost || inVain

		// A request that ctx has interrupted must not replace the real reason for the wait.
		interrupted := !done && ctx.Err() != nil
		if !interrupted || last[i].Waiting == "" {
			last[i] = a
		}
		w.behind = a.Behind

		// Tell the caller when the reason for the wait changes, at most once in reportAfter.
		newReason := !done && last[i].Waiting != w.reason
		if newReason && time.Since(w.reported) >= reportAfter {
			w.reason = last[i].Waiting
			w.reported = time.Now()
			reporting.Lock()
			defer reporting.Unlock()
			c.Waiting(member + ": " + printable(last[i].Waiting))
		}
		return done
	})

	// At the deadline, the load balancers that are still gone are lost.
	for _, i := range open {
		last[i].Lost = last[i].Gone && errors.Is(ctx.Err(), context.DeadlineExceeded)
	}
	return last
}

// outlasts reports whether a wait would end after the deadline of ctx. 0 is an unknown wait.
func outlasts(ctx context.Context, wait time.Duration) bool {
	deadline, limited := ctx.Deadline()
	return limited && wait > 0 && wait >= time.Until(deadline)
}

// givesUpAtOnce reports whether a change goes on without waiting for an unreachable load balancer.
// agentSilent means that the agent on the load balancer's host has not answered.
func (b *Balancers) givesUpAtOnce(c Change, agentSilent bool) bool {
	strictDrain := !c.Serving && !c.SkipGone
	if strictDrain {
		return false
	}
	if agentSilent {
		// It may have missed just one request, so keep asking, unless this agent is isolated.
		return b.cfg.View.Load().Confidence.Isolated
	}
	return true
}

func pause(_, waited time.Duration) time.Duration { return min(max(waited/40, minPause), maxPause) }

// HasTemplate reports whether a gossip-lbsync of this agent reads a key.
func (b *Balancers) HasTemplate(entry string) bool {
	return len(b.keys(key(b.cfg.Self, ""), api.BalancerQuestion{Key: entry})) > 0
}

// TemplatePrefixes returns the prefixes of the keys for which HasTemplate is true.
func (b *Balancers) TemplatePrefixes() (prefixes []string) {
	for _, own := range b.keys(key(b.cfg.Self, ""), api.BalancerQuestion{}) {
		prefixes = append(prefixes, announcementOf(b.cfg.Store.Get(own)).Entries...)
	}
	return prefixes
}

// AwaitTemplates waits until each gossip-lbsync of this agent that reads a key has applied what the
// agent sees of it. It returns why a template has failed, or what is missing when ctx ends.
func (b *Balancers) AwaitTemplates(ctx context.Context, key string) error {
	var q api.BalancerQuestion
	start := time.Now()
	for {
		// Each version of the key needs a question with a new ID.
		var version uint64
		if e := b.cfg.Store.Get(key); e != nil && !e.Deleted {
			version = uint64(e.Version)
		}
		if q.Key == "" || q.Version != version {
			q = api.BalancerQuestion{ID: rand.Uint64(), Key: key, Version: version}
		}

		const reportLost = false // a process that is gone has blockTime to return
		a := b.askLocal(q, reportLost)
		switch {
		case a.remark != "": // a process is done, and has reported a problem
			return errors.New("a template has failed: " + a.remark)
		case a.Waiting == "":
			return nil
		}
		select {
		case <-time.After(pause(0, time.Since(start))):
		case <-ctx.Done():
			return errors.New("a template was not applied in time: " + a.Waiting)
		}
	}
}

// ask sends a question to a member. silent means that its agent may run, but has not answered.
func (b *Balancers) ask(ctx context.Context, member string, q question) (a answer, silent bool) {
	if b.off(member, q.Service) { // a host that was shut down sends no requests
		return answer{}, false
	}
	if why, down := b.down(member, q.Service); down {
		return answer{Waiting: why, Gone: why != ""}, false
	}

	err := b.call(ctx, member, q, &a)
	if peer.Unsupported(err) {
		return answer{Waiting: "its member now runs Serf", Gone: true, Lost: true}, false
	}
	if err != nil {
		return answer{Waiting: "cannot ask its agent: " + err.Error(), Gone: true}, true
	}
	return a, false
}

func (b *Balancers) call(ctx context.Context, member string, q question, result any) error {
	body, _ := json.Marshal(q)
	reply, err := b.cfg.Call(ctx, member, peer.KindBalancer, body, peer.Options{Wait: 100 * time.Millisecond})
	if err != nil {
		return err
	}
	return json.Unmarshal(reply.Body, result)
}

// down reports whether the agent of a member cannot be asked, and why. There is no reason if its load
// balancers were removed with it.
func (b *Balancers) down(member, service string) (why string, down bool) {
	snap := b.cfg.View.Load()
	switch m, listed := snap.Member(member); {
	case !listed && b.mayStillServe(member, service):
		return "its member is not listed, but has neither shut down nor left", true
	case !listed || m.Status == view.StatusLeft:
		if b.outlived(member, service) {
			return "its agent has left the cluster while gossip-lbsync was running", true
		}
		return "", true
	case m.Status == view.StatusFailed && snap.Confidence.Distrust() == "":
		return "its member has failed", true
	}
	return "", false
}

// outlived reports whether a member has left a running load balancer of a service behind. "" is any
// service. Nothing reports when that load balancer stops, so it counts until an operator forgets it.
func (b *Balancers) outlived(member, service string) bool {
	return slices.ContainsFunc(b.keys(key(member, ""), api.BalancerQuestion{Service: service}), func(key string) bool {
		a := announcementOf(b.cfg.Store.Get(key))
		return a.Outlives && !a.ShutDown && len(a.Services) > 0
	})
}
