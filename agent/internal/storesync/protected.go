package storesync

import (
	"bytes"
	"slices"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/storesync/origin"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// A store that never had a peer merges without an operator, so that a boot script can write before
// the first join. But a merge reaches all hosts at once, and only a rollout may change a protected
// key. So the agent that would merge reads the other store first.
//
// Only that agent may read it: the read marks the other store as one that has had a peer. The other
// agents learn the result from origin.Claim.Refuses. A restart forgets it, and the check runs
// again. The host cannot be refused before its join: only members can read each other's entries,
// and 'gossip cluster adopt' needs them too.

// refusal is the last store with which this agent has refused to merge.
type refusal struct {
	id   string
	keys []string // the protected keys that the merge would have changed
}

// needsProtectionCheck reports whether this agent is about to merge a store that never had a peer.
// Stores for which origin.NeedsContent holds merge only as copies of each other.
func needsProtectionCheck(mine origin.Claim, e peerStore) bool {
	return e.foreign(mine) && !origin.NeedsContent(mine, e.theirs) &&
		origin.Decide(mine, e.theirs, e.facts) == origin.Take
}

// checkProtection records a refusal if a merge with the store of a member would change protected
// keys. It reports whether the merge may go on. theirs has the entries of that store.
func (d *Identity) checkProtection(e peerStore, theirs *kv.Store) (ok bool) {
	keys := slices.Concat(
		d.overriddenKeys(d.kv, theirs, d.admission.Shared()),
		d.overriddenKeys(theirs, d.kv, e.theirs.Shared))
	if len(keys) == 0 {
		return true
	}

	slices.Sort(keys)
	keys = slices.Compact(keys)
	d.mu.Lock()
	d.refusal = refusal{id: firstID(e.theirs).Name, keys: keys}
	d.mu.Unlock()
	d.log.Error("the entries of a member stay apart, because a merge would change protected keys",
		"member", e.member, "keys", phrase.Quoted(keys))
	return false
}

// overriddenKeys returns the protected keys that the entries of source would change in target. shared
// means that target has had a peer. If it has not, its host is new, and may get the protected keys of
// source as any new host does.
func (d *Identity) overriddenKeys(target, source *kv.Store, shared bool) (keys []string) {
	gains := slices.DeleteFunc(target.Gains(source), func(e *kv.Entry) bool {
		old := target.Get(e.Key)
		return old != nil && old.Deleted == e.Deleted && bytes.Equal(old.Value, e.Value)
	})
	for _, change := range keyChanges(target, gains) {
		keys = append(keys, change.Key)
	}
	if d.cfg.Rollouts != nil { // an unfinished rollout changes its key later
		keys = append(keys, d.cfg.Rollouts(source)...)
	}

	return slices.DeleteFunc(keys, func(key string) bool {
		protected := target.Protected(key) || shared && source.Protected(key)
		return !protected
	})
}

func (d *Identity) lastRefusal() refusal {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.refusal
}

// describeRefusal returns why this agent or a member has refused to merge their stores, or "".
func (d *Identity) describeRefusal(e peerStore) string {
	const cause = "a merge would change protected keys, such as releases, on all hosts at once"
	if own := d.lastRefusal(); slices.Contains(e.theirs.IDs, own.id) {
		return cause + ": " + phrase.Quoted(own.keys)
	}
	if origin.Refused(d.claim(), e.theirs) {
		return cause
	}
	return ""
}
