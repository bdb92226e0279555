package entries

import (
	"context"
	"errors"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
)

// The deletion of a key that the store lacks writes no tombstone, or such deletions could fill the
// store. But the key may be on its way from another agent, and would then outlive its deletion. So
// the agent first fetches such keys from a few members. A tombstone could not cover a prefix
// either.

// missedWait is how long a deletion waits for these members.
const missedWait = 2 * time.Second

var errUnasked = errors.New("nothing was deleted: this agent has no such key, but other members may have it, " +
	"and none has answered; try again")

// fetchBeforeDeleting fetches the entries that writes would delete if the store had them. It returns
// errUnasked if members were asked, and none has answered.
func (rep *Replicator) fetchBeforeDeleting(ctx context.Context, writes []api.KVWrite) error {
	var keys, prefixes []string
	for _, w := range writes {
		if !w.Delete || w.If != nil { // a condition is about the version on this agent
			continue
		}
		if w.Prefix {
			prefixes = append(prefixes, w.Key)
		} else if e := rep.kv.Get(w.Key); e == nil || e.Deleted {
			keys = append(keys, w.Key)
		}
	}
	if len(keys)+len(prefixes) == 0 {
		return nil
	}

	id := rep.admission.ID().Name
	members := rep.cfg.View.Roster().RandomPeers(copyMembers, (*view.Member).RunsGossip)
	silent := peer.AskAll(ctx, members, peer.Survey{Timeout: missedWait}, func(ctx context.Context, _ int, m *view.Member) bool {
		err := rep.kv.FetchMissed(keys, prefixes, rep.connect(ctx, m.Name).askIn(id), func(missed []*kv.Entry) bool {
			return rep.mergeUnder(idNamed(id), m.Name, missed...)
		})
		return err == nil || errors.Is(err, ErrOtherStore)
	})
	if len(members) > 0 && len(silent) == len(members) {
		return errUnasked
	}
	return nil
}
