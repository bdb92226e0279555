package entries

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/entries/origin"
)

// The operator's ways to end two stores in one cluster.

// foreign reports whether a member has entries of operators under another ID than a claim.
func (e encounter) foreign(mine origin.Claim) bool {
	return !mine.Blank && !e.theirs.Blank && origin.Common(mine, e.theirs) == ""
}

// OtherStores returns the stores of those of some members that do not exchange entries with this
// agent, by member.
func (s *Store) OtherStores(members []string) map[string]api.Store {
	stores := map[string]api.Store{}
	for _, e := range s.others(members) {
		if v := origin.Decide(s.claim(), e.theirs, e.facts); v == origin.Apart {
			stores[e.member] = toStore(e.member, e.theirs)
		}
	}
	return stores
}

// Own describes the store of this agent.
func (s *Store) Own() api.Store { return toStore(s.cfg.Self, describe(s.kv)) }

func (s *Store) others(members []string) (others []encounter) {
	for batch := range slices.Chunk(members, maxAsked) {
		answers, _ := s.inquireAll(batch, func(encounter) bool { return false })
		mine := s.claim()
		others = append(others, slices.DeleteFunc(answers, func(e encounter) bool { return !e.foreign(mine) })...)
	}
	return others
}

// errOneStore means that there is nothing to adopt or to merge.
var errOneStore = errors.New("no live member has another store than this agent; there is nothing to do")

// choose returns the store that a request means: that of its member, or the only other one of the
// seeds, or else of all members.
func (s *Store) choose(req api.ClusterRequest) (encounter, error) {
	if s.phase() == origin.Starting {
		return encounter{}, cmp.Or(s.Synced(), errStarting)
	}
	var others []encounter
	if req.Node != "" {
		e, err := s.inquire(req.Node)
		if err != nil {
			return e, fmt.Errorf("cannot ask %.64q for its store: %w", req.Node, err)
		}
		if !e.foreign(s.claim()) {
			return e, fmt.Errorf("%s has no other store than this agent", req.Node)
		}
		others = append(others, e)
	} else {
		seeds, _, _ := s.cfg.Cluster.SeedMembers()
		if others = s.others(seeds); !slices.ContainsFunc(others, encounter.counts) {
			others = s.others(s.peers())
		}
	}
	if slices.ContainsFunc(others, encounter.counts) {
		others = slices.DeleteFunc(others, func(e encounter) bool { return !e.counts() })
	}
	if len(others) == 0 {
		return encounter{}, errOneStore
	}
	first := others[0]
	for _, e := range others {
		if len(e.theirs.IDs) > 0 && len(first.theirs.IDs) > 0 && origin.Common(first.theirs, e.theirs) == "" {
			return first, fmt.Errorf("there are several other stores: %s has %v, and %s has %v; choose a member with -node",
				first.member, toStore(first.member, first.theirs), e.member, toStore(e.member, e.theirs))
		}
	}
	if req.Store != "" && !slices.Contains(first.theirs.IDs, req.Store) {
		return first, fmt.Errorf("%s no longer has the store %.64s; run the command again", first.member, req.Store)
	}
	return first, nil
}

// fetchWhole returns the store of a member, if that is complete and fits.
func (s *Store) fetchWhole(e encounter) (*kv.Store, error) {
	theirs, c, err := s.peek(e)
	switch {
	case err != nil:
		return nil, fmt.Errorf("cannot fetch the entries of %s: %w", e.member, err)
	case !e.theirs.Ready && s.Synced() == nil: // an agent that is not ready fetches the rest before it is
		return nil, fmt.Errorf("%s is not ready, and may lack entries; try again, or choose another member with -node", e.member)
	case c.Rejected > 0:
		return nil, errNoSpace
	case len(c.Future) > 0:
		return nil, fmt.Errorf("entries of %s are more than a year ahead of the clock of this host; set the clocks", e.member)
	}
	return theirs, nil
}

// Adopt puts the entries of this agent into a file, and takes another store.
func (s *Store) Adopt(_ context.Context, req api.ClusterRequest) (resp api.ClusterAdoptResponse, err error) {
	s.identity.changing.Lock()
	defer s.identity.changing.Unlock()
	e, err := s.choose(req)
	resp.Own, resp.Other = s.Own(), toStore(e.member, e.theirs)
	switch {
	case err != nil:
	case e.theirs.Phase != origin.Settled && req.Node == "":
		err = fmt.Errorf("only members that are in conflict themselves have another store, such as %s; if theirs is the wrong one, "+
			"run the command there; if that of this agent is, add -node %[1]s", e.member)
	case !req.Check:
		resp.File, err = s.adopt(e)
	}
	return resp, err
}

// adopt returns the path of the file with the old entries. The caller holds changing.
func (s *Store) adopt(e encounter) (path string, err error) {
	theirs, err := s.fetchWhole(e)
	if err != nil {
		return "", err
	}
	was := s.suspend(toStore(e.member, e.theirs))
	own := slices.DeleteFunc(s.kv.Private(), func(e *kv.Entry) bool { return e.Deleted || kv.Reserved(e.Key) })
	if path, err = s.setAside(otherCluster, own); err != nil {
		if was == origin.Settled {
			s.settle()
		}
		return "", err
	}
	s.cfg.Cluster.Moved() // first, so that a kill cannot leave the new store with the old members
	id := s.newID(origin.InheritedBirth)
	if len(e.theirs.IDs) > 0 {
		id = firstID(e.theirs)
	}
	s.log.Info("taking the entries of this cluster", "member", e.member, "store", id.Name)
	return path, s.resolve(e, func() { s.kv.Replace(theirs, id) })
}

// resolve changes a suspended store, and saves it in one step. No member gets an entry before that, so
// a kill leaves the old store beside the other one, or the new store.
func (s *Store) resolve(e encounter, change func()) (err error) {
	d := &s.identity
	d.idLock.Lock()
	d.saving = true
	change()
	d.idLock.Unlock()
	s.hasPeer()
	s.atHome()
	if s.file != nil {
		s.file.Release()
		s.save()
		err = s.file.Err()
	}
	d.idLock.Lock()
	d.saving = false
	d.idLock.Unlock()
	s.earlier.note(e, true)
	s.catchUp()
	s.settle()
	s.Differs(e.member)
	s.Wake()
	if err != nil {
		return fmt.Errorf("the change has taken effect, but is lost if the agent stops before it can save it: %w", err)
	}
	return nil
}

// Merge makes one store of that of this agent and another one. The newer write of each key wins.
func (s *Store) Merge(_ context.Context, req api.ClusterRequest) (api.ClusterMergeResponse, error) {
	s.identity.changing.Lock()
	defer s.identity.changing.Unlock()
	e, err := s.choose(req)
	if err != nil {
		return api.ClusterMergeResponse{}, err
	}
	return s.merge(e, req)
}

// merge is Merge. The caller holds changing.
func (s *Store) merge(e encounter, req api.ClusterRequest) (resp api.ClusterMergeResponse, err error) {
	theirs, err := s.fetchWhole(e)
	if err != nil {
		return resp, err
	}
	incoming := s.kv.Gains(theirs)
	resp = api.ClusterMergeResponse{
		Own: s.Own(), Other: toStore(e.member, e.theirs),
		There: keyChanges(theirs, theirs.Gains(s.kv)), Here: keyChanges(s.kv, incoming),
	}
	for _, changes := range [][]api.KeyChange{resp.There, resp.Here} {
		for i, c := range changes {
			changes[i].Protected = s.kv.Protected(c.Key) || theirs.Protected(c.Key)
		}
	}
	if stats := s.Stats(); stats.Size+growth(s.kv, incoming) > stats.Limit {
		return resp, errors.New("the merged entries would exceed kv_limit; raise it on all agents first")
	}
	resp.Warnings = slices.Concat(s.obstacles(theirs, e.member), s.obstacles(s.kv, "this agent"), protectedChanges(resp.There, resp.Here))
	if req.Check {
		return resp, nil
	}
	if len(resp.Warnings) > 0 && !req.Force {
		return resp, fmt.Errorf("nothing was merged: %s; end that first, or run 'gossip cluster merge -force'", strings.Join(resp.Warnings, "; "))
	}
	ids := theirs.IDs()
	if len(ids) == 0 && len(e.theirs.IDs) > 0 {
		ids = append(ids, firstID(e.theirs))
	}
	s.suspend(resp.Other)
	s.log.Info("merging the entries of two stores", "member", e.member, "keys changed there", len(resp.There), "here", len(resp.Here))
	return resp, s.resolve(e, func() {
		s.kv.AddID(ids...)
		s.kv.Merge(s.cfg.Now(), incoming...)
	})
}

// obstacles describes what a merge would extend from one store to all hosts.
func (s *Store) obstacles(store *kv.Store, owner string) (texts []string) {
	if store.Frozen() != nil {
		texts = append(texts, "the store of "+owner+" is frozen")
	}
	if s.cfg.Rollouts != nil {
		for _, key := range s.cfg.Rollouts(store) {
			texts = append(texts, fmt.Sprintf("the store of %s has an unfinished rollout of %q, which would continue on all hosts", owner, key))
		}
	}
	return texts
}

func growth(store *kv.Store, entries []*kv.Entry) (bytes int) {
	for _, e := range entries {
		if bytes += kv.Size(e.Key, e.Value); store.Get(e.Key) != nil {
			bytes -= kv.Size(e.Key, store.Get(e.Key).Value)
		}
	}
	return bytes
}

// keyChanges describes what entries would change for the users of a store.
func keyChanges(store *kv.Store, entries []*kv.Entry) []api.KeyChange {
	changes := []api.KeyChange{}
	for _, e := range entries {
		old := store.Get(e.Key)
		switch exists := old != nil && !old.Deleted; {
		case !kv.KindOf(e.Key).Previewed, e.Deleted && !exists:
		case e.Deleted:
			changes = append(changes, api.KeyChange{Key: e.Key, Change: api.KeyDeleted})
		case exists:
			changes = append(changes, api.KeyChange{Key: e.Key, Change: api.KeyReplaced})
		default:
			changes = append(changes, api.KeyChange{Key: e.Key, Change: api.KeyAdded})
		}
	}
	slices.SortFunc(changes, func(a, b api.KeyChange) int { return strings.Compare(a.Key, b.Key) })
	return changes
}

// Joined applies the rule for stores after `gossip join` has reached members. hadPeers and theyHadPeers
// describe the two groups that it has connected. It returns what the operator must know.
func (s *Store) Joined(members []string, hadPeers, theyHadPeers bool) (notice string) {
	d := &s.identity
	d.changing.Lock()
	defer d.changing.Unlock()
	d.mu.Lock()
	settled, moved := d.phase == origin.Settled, d.moved
	d.mu.Unlock()
	if !settled || s.kv.Blank() {
		return ""
	}
	for _, e := range s.others(sample(members)) {
		e.facts.Seed, e.facts.Joined, e.facts.Adopt = true, hadPeers && theyHadPeers, moved && !hadPeers
		e.theirs.Seeks = true // the operator has named it
		if notice = s.joined(e); notice != "" {
			break
		}
	}
	return notice
}

func (s *Store) joined(e encounter) (notice string) {
	var err error
	switch verdict := origin.Decide(s.claim(), e.theirs, e.facts); {
	case verdict == origin.Adopt:
		var path string
		if path, err = s.adopt(e); err == nil {
			return api.ClusterAdoptResponse{Other: toStore(e.member, e.theirs), File: path}.String()
		}
	case verdict == origin.Merge, verdict == origin.Give:
		var merged api.ClusterMergeResponse
		if merged, err = s.merge(e, api.ClusterRequest{}); err == nil {
			return merged.String()
		}
	case verdict != origin.Apart:
		return ""
	}
	notice = fmt.Sprintf("The entries stay apart: this agent has the store %v, but %s has %v; %s.",
		s.Own(), e.member, toStore(e.member, e.theirs), api.StoreRemedy)
	if err != nil {
		notice += fmt.Sprintf(" Cause: %v.", err)
	}
	return notice
}
