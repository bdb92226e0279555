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
	"github.com/gossip/gossip/agent/x/suggest"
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
	if d.neverComplete.CompareAndSwap(true, false) {
		d.admission.RefuseWrites(nil)
		d.admission.SaveSoon()
	}
}

// Declare makes the store complete, because the operator has declared that no member has more. It
// returns when that is saved.
func (s *Sync) Declare() error {
	s.declared.Store(true)
	s.identity.noteComplete()
	s.identity.markInCluster()
	s.cfg.View.Reassess()
	return s.admission.SaveRecord()
}

// Found founds the cluster on an agent that waits for it, and returns when the agent is ready. With
// req.Restoring, it only lets the store accept a backup, and returns at once.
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

	var notReadyErr error
	isReady := s.cfg.View.Await(ctx, func(*view.Snapshot) bool {
		notReadyErr = s.cfg.Store.Ready()
		return notReadyErr == nil
	})
	if isReady {
		return resp, nil
	}
	if s.awaitsSeeds() {
		notReadyErr = fmt.Errorf("%w\nif all other hosts are gone for good, use -force", notReadyErr)
	}
	return resp, fmt.Errorf("the cluster exists, but the agent is not ready: %w", notReadyErr)
}

func (s *Sync) awaitsSeeds() bool { return s.cfg.View.Load().Confidence.Reason(view.WaitSeeds) != "" }

// found founds the cluster, unless it exists already or may exist elsewhere. For a restore, it only
// allows writes; a second request founds the cluster afterwards. It reports whether it has done
// either.
func (s *Sync) found(req api.ClusterFoundRequest) (bool, error) {
	s.identity.changing.Lock()
	defer s.identity.changing.Unlock()
	if s.admission.Phase() == kv.InConflict {
		return false, s.admission.Conflict()
	}

	// Only an invited agent whose store has never been complete waits for a founding.
	clusterExists := func() bool { return !s.Unfounded() }

	// The last host of a cluster would wait forever for seeds that are gone. -force ends that wait.
	if clusterExists() && req.Force && !req.Restoring {
		s.cfg.Cluster.Found()
	}
	if clusterExists() || s.hasCompletePeer() {
		return false, nil
	}

	// The cluster may exist elsewhere.
	if err := s.cfg.Cluster.Contacts().Elsewhere; err != nil && !req.Force {
		return false, fmt.Errorf("the cluster was not bootstrapped: %w; to bootstrap it anyway, use -force", err)
	}

	if req.Restoring {
		s.restoring = true
		s.admission.RefuseWrites(nil)
		return true, nil
	}

	// Silent seeds prevent a founding, unless an earlier request has begun a restore.
	if s.awaitsSeeds() && !s.restoring && !req.Force {
		return false, errors.New("the cluster was not bootstrapped: no seed has answered, so the cluster may run without them; " +
			"if it does, print a new invitation with '" +
			suggest.Command("gossip invite") + "' on a member; if all its hosts are lost, use -force")
	}

	s.log.Info("bootstrapping the cluster", "store", s.admission.ID().Name)
	err := s.Declare()
	s.cfg.Cluster.Found()
	s.cfg.Repairs.Wake()
	if err != nil {
		return true, fmt.Errorf("the cluster is bootstrapped, but this agent cannot save that: %w", err)
	}
	return true, nil
}

// Unfounded reports whether only a complete store, or the operator, can make this one complete.
func (s *Sync) Unfounded() bool { return s.cfg.Invited != "" && s.identity.neverComplete.Load() }

// hasCompletePeer reports whether a member is ready, so that this agent only has to fetch its
// entries.
func (s *Sync) hasCompletePeer() (found bool) {
	s.identity.inquireAll(s.identity.peers(), func(e peerStore) bool {
		found = found || e.theirs.Ready || e.theirs.Lacking
		return found
	})
	return found
}
