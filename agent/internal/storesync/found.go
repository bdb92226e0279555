package storesync

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
)

// An invited agent never founds a cluster by itself. Until its store has been complete once, it is not
// ready, and accepts no writes.

var errUnfounded = errors.New("the agent accepts no writes yet: " + ready.Unfounded)

// foundWait limits the wait for readiness after a founding, which needs one comparison with each member.
const foundWait = 20 * time.Second

// noteComplete saves that the store has been complete.
func (d *Identity) noteComplete() {
	if d.cfg.Invited != "" {
		d.admission.KeepRecord()
	}
	if d.unproven.CompareAndSwap(true, false) {
		d.admission.RefuseWrites(nil)
		d.admission.SaveSoon()
	}
}

// Declare makes the store complete, because the operator has declared that no member has more. It
// returns when that is saved.
func (s *Sync) Declare() error {
	s.declared.Store(true)
	s.identity.noteComplete()
	s.identity.atHome()
	s.cfg.View.Reassess()
	return s.admission.SaveRecord()
}

// Found founds the cluster on an agent that waits for it, and returns when the agent is ready.
func (s *Sync) Found(ctx context.Context, req api.ClusterFoundRequest) (resp api.ClusterFoundResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, foundWait)
	defer cancel()
	if !req.Force && !req.Restoring { // the seeds of an agent that has just started need a moment
		ctx, cancel := context.WithTimeout(ctx, ready.SeedWait)
		s.cfg.View.Await(ctx, func(*view.Snapshot) bool { return !s.awaitsSeeds() })
		cancel()
	}
	resp.Founded, err = s.found(req)
	if err != nil || req.Restoring {
		return resp, err
	}
	if s.cfg.View.Await(ctx, func(*view.Snapshot) bool { err = s.cfg.Store.Ready(); return err == nil }) {
		return resp, nil
	}
	if s.awaitsSeeds() {
		err = fmt.Errorf("%w\nif all other hosts are gone for good, use -force", err)
	}
	return resp, fmt.Errorf("the cluster exists, but the agent is not ready: %w", err)
}

func (s *Sync) awaitsSeeds() bool { return s.cfg.View.Load().Confidence.Reason(view.WaitSeeds) != "" }

// found reports whether the agent has waited for a founding.
func (s *Sync) found(req api.ClusterFoundRequest) (bool, error) {
	s.identity.changing.Lock()
	defer s.identity.changing.Unlock()
	if s.admission.Phase() == kv.InConflict {
		return false, s.admission.Conflict()
	}
	if !s.unfounded() && req.Force && !req.Restoring {
		s.cfg.Cluster.Found() // the last host of a cluster would wait forever for seeds that are gone
	}
	if !s.unfounded() || s.completePeer() {
		return false, nil
	}
	if err := s.cfg.Cluster.Contacts().Elsewhere; err != nil && !req.Force {
		return false, fmt.Errorf("nothing was founded: %w; to found all the same, use -force", err)
	}
	if req.Restoring {
		s.restoring = true
		s.admission.RefuseWrites(nil)
		return true, nil
	}
	if s.awaitsSeeds() && !s.restoring && !req.Force {
		return false, errors.New("nothing was founded: no seed has answered, so the cluster may run without them; " +
			"if it does, print a new invitation with 'gossip invite' on a member; if all its hosts are lost, use -force")
	}
	s.log.Info("founding the cluster", "store", s.admission.ID().Name)
	err := s.Declare()
	s.cfg.Cluster.Found()
	s.cfg.Repairs.Wake()
	if err != nil {
		return true, fmt.Errorf("the cluster is founded, but this agent cannot save that: %w", err)
	}
	return true, nil
}

// unfounded reports whether only a complete store, or the operator, can make this one complete.
func (s *Sync) unfounded() bool { return s.cfg.Invited != "" && s.identity.unproven.Load() }

// completePeer reports whether a member is ready, so that this agent only has to fetch its entries.
func (s *Sync) completePeer() (found bool) {
	s.identity.inquireAll(s.identity.peers(), func(e encounter) bool {
		found = found || e.theirs.Ready || e.theirs.Lacking
		return found
	})
	return found
}
