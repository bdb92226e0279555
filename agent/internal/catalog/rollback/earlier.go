// Package rollback finds members that were rolled back to a release without registered services.
// Their entries stay in the stores of other members, but no agent runs their checks any more.
//
// Such a release announces the same protocol versions as this one, and a quick restart causes no
// member event. But it rejects the digests that agents compare anyway, so an idle agent sends nothing
// for this. An agent that finds a change sends a hint to all others, which then ask the member
// themselves whether it knows entries.
//
// In a small cluster, each agent also asks each new member. In a large one, these requests would be most
// of the packets of a start. There, some agent compares digests with the member within seconds.
package rollback

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/view"
)

const (
	parallel     = 8   // simultaneous requests
	maxHints     = 256 // waiting; later comparisons make up for dropped ones
	smallCluster = 32  // members
)

// Config sets up a Detector.
type Config struct {
	View *view.Store
	// Ask sends a request to a member. Its errors are those of package peer.
	Ask func(ctx context.Context, member string, kind uint8, body []byte) error
	// ProbeKind is a request that exactly the releases with registered services know. HintKind is
	// the request that Detector.Answer handles.
	ProbeKind, HintKind uint8
	Log                 hclog.Logger
}

// Detector takes the registered services of rolled-back members out of the view.
type Detector struct {
	cfg      Config
	hints    chan string // from other agents
	findings chan string // of this agent
	found    atomic.Bool // rolledBack is not empty

	// Only Run uses these fields.
	owners     map[string]bool // live gossip agents with registered services
	rolledBack map[string]bool
}

// New returns a Detector. Call Run.
func New(cfg Config) *Detector {
	return &Detector{
		cfg:        cfg,
		hints:      make(chan string, maxHints),
		findings:   make(chan string, 1),
		owners:     map[string]bool{},
		rolledBack: map[string]bool{},
	}
}

// Answer is the peer.Handler for hints. The body is the name of a member.
func (d *Detector) Answer(_ string, member []byte, _ int) ([]byte, error) {
	select {
	case d.hints <- string(member):
	default:
	}
	return nil, nil
}

// Compared reports that a member has answered a comparison of digests. It never blocks.
func (d *Detector) Compared(member string, knowsDigests bool) {
	if knowsDigests && !d.found.Load() {
		return
	}
	select {
	case d.findings <- member:
	default:
	}
}

// Run works until ctx ends.
func (d *Detector) Run(ctx context.Context) {
	var last []*view.Member
	for {
		snap, changed := d.cfg.View.WatchRoster()
		d.probe(ctx, d.follow(last, snap))
		last = snap.Members
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case member := <-d.hints:
			if d.owners[member] {
				d.probe(ctx, []string{member})
			}
		case member := <-d.findings:
			if len(snap.Members) > smallCluster {
				d.inform(ctx, member)
			}
			if d.owners[member] && d.probe(ctx, []string{member}) {
				peers := snap.RandomPeers(len(snap.Members), (*view.Member).RunsGossip)
				// A member that misses the hint finds the change by its own comparisons.
				peer.AskAll(ctx, peers, peer.Survey{AtOnce: parallel}, func(ctx context.Context, _ int, m *view.Member) bool {
					return d.cfg.Ask(ctx, m.Name, d.cfg.HintKind, []byte(member)) == nil
				})
			}
		}
	}
}

// inform sends the known rollbacks to a member, which may have joined after the hints.
func (d *Detector) inform(ctx context.Context, member string) {
	for name := range d.rolledBack {
		if d.rolledBack[member] || d.cfg.Ask(ctx, member, d.cfg.HintKind, []byte(name)) != nil {
			return
		}
	}
}

// follow updates the owners. Of those that are new or have returned, it returns the ones to ask.
func (d *Detector) follow(last []*view.Member, snap *view.Snapshot) (added []string) {
	for was, m := range view.Changes(last, snap.Members) {
		switch {
		case m == nil:
			delete(d.owners, was.Name)
			d.set(was.Name, false)
		case m.Name == snap.Local || m.Status != view.StatusAlive || !m.RunsGossip(),
			len(m.Registered) == 0 && !d.rolledBack[m.Name]:
			delete(d.owners, m.Name)
		case !d.owners[m.Name]:
			d.owners[m.Name] = true
			if len(snap.Members) <= smallCluster || d.rolledBack[m.Name] {
				added = append(added, m.Name)
			}
		}
	}
	return added
}

// probe asks members, and reports whether an answer has changed. Silence changes nothing.
func (d *Detector) probe(ctx context.Context, members []string) (changed bool) {
	errs := make([]error, len(members))
	peer.AskAll(ctx, members, peer.Survey{AtOnce: parallel}, func(ctx context.Context, i int, member string) bool {
		errs[i] = d.cfg.Ask(ctx, member, d.cfg.ProbeKind, nil)
		return true
	})
	for i, err := range errs {
		old := errors.Is(err, peer.ErrUnknownKind)
		if (old || err == nil) && d.set(members[i], old) {
			changed = true
		}
	}
	return changed
}

func (d *Detector) set(member string, rolledBack bool) (changed bool) {
	if d.rolledBack[member] == rolledBack {
		return false
	}
	delete(d.rolledBack, member)
	if rolledBack {
		d.rolledBack[member] = true
		d.cfg.Log.Warn("ignoring the registered services of a member: its release does not run checks",
			"member", member)
	}
	d.found.Store(len(d.rolledBack) > 0)
	d.cfg.View.SetUnmaintained(member, rolledBack)
	return true
}
