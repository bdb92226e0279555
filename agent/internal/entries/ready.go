package entries

import (
	"cmp"
	"errors"

	"github.com/gossip/gossip/agent/internal/view"
)

// ErrNoSpace means that the store lacks entries because of its limit.
var ErrNoSpace = errors.New("entries of other members do not fit into the store of this agent; raise its kv_limit")

// Ready returns an error until the store has the entries of its cluster.
func (s *Store) Ready() error { return cmp.Or(s.Conflict(), s.Synced()) }

// Conflict returns an error while the cluster has another store.
func (s *Store) Conflict() error { return s.admission.Conflict() }

// Synced is Ready for the entries that agents write for themselves, which a conflict does not affect.
func (s *Store) Synced() error {
	if c := &s.cfg.View.Load().Confidence; !c.Synced {
		return errors.New(c.Distrust())
	}
	return nil
}

// Unfounded reports whether the agent is invited, and has never had a complete store.
func (s *Store) Unfounded() bool { return s.cfg.View.Load().Confidence.Reason(view.WaitFounding) != "" }

// checkReachable is Synced, and also returns an error while the agent is isolated.
func (s *Store) checkReachable() error {
	if why := s.cfg.View.Load().Confidence.Distrust(); why != "" {
		return errors.New(why)
	}
	return nil
}

// checkNoneMissing returns an error if a key that this agent lacks may exist in the cluster: the
// agent is not synced, is isolated, or lacks entries that did not fit.
func (s *Store) checkNoneMissing() error { return cmp.Or(s.checkReachable(), s.replicator.Lack()) }

// Usable returns an error while the entries of operators may be outdated copies, or of another cluster.
func (s *Store) Usable() error { return cmp.Or(s.admission.Usable(), s.Synced()) }

// Complete is Usable, and also returns an error if the cluster may have entries that this agent lacks.
func (s *Store) Complete() error { return cmp.Or(s.admission.Usable(), s.checkNoneMissing()) }

// checkAllLoaded returns an error if the store is not ready, or lacks entries that did not fit. An
// isolated agent gets no error.
func (s *Store) checkAllLoaded() error { return cmp.Or(s.Ready(), s.replicator.Lack()) }
