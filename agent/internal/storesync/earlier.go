package storesync

import (
	"context"
	"encoding/json"
	"slices"
	"sync"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/storesync/origin"
)

// Earlier releases make no claim, so this agent derives one from what they can answer.

// unnamedPeers are the members of release 384c772, which knows no IDs. Safe for concurrent use.
type unnamedPeers struct {
	mu    sync.Mutex
	names map[string]bool
}

func (p *unnamedPeers) set(member string, unnamed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.names) == 0 || len(p.names) >= maxRemembered {
		p.names = map[string]bool{}
	}
	p.names[member] = unnamed
}

func (p *unnamedPeers) has(member string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.names[member]
}

// noteEarlier records whether all entries are exchanged with a member, if it runs an earlier release.
func (d *Identity) noteEarlier(e encounter, shares bool) {
	if e.theirs.Earlier {
		d.replicator.NoteEarlier(e.member, shares)
	}
}

// claim478 is the claim of release 478d30e4.
type claim478 struct {
	IDs []string `json:",omitempty"` // none if the store is blank
	// Doubt is 1 while the agent has not found its cluster after a restart, and 2 after a new name or key.
	Doubt   uint8 `json:",omitzero"`
	Shared  bool  `json:",omitzero"`
	Related bool  `json:",omitzero"` // in an answer: the store has an ID of the question
}

// askEarlierClaim returns the claim that a member of an earlier release would make.
func (d *Identity) askEarlierClaim(ctx context.Context, member string) (origin.Claim, error) {
	id := d.admission.ID()
	status, err := d.replicator.AskID(ctx, member, id.Name)
	c := origin.Claim{Earlier: true, Phase: kv.Settled, Shared: true, Ready: true, Entries: status.Entries}
	if err != nil || status.Version != 0 {
		c.IDs = []string{id.Name}
		return c, err
	}
	reply, err := d.ask(ctx, member, peer.KindOrigin, []byte("{}")) // a blank claim makes it take or give up nothing
	unnamed := peer.Predates(reply, err)
	d.unnamed.set(member, unnamed)
	switch {
	case unnamed && status.Digest == d.store.Digest() && d.kv.Blank():
		c.Blank = true
		return c, nil
	case unnamed:
		store, _, err := d.peek(ctx, encounter{member: member, theirs: c})
		c = describe(store)
		c.Earlier = true
		c.Phase = kv.Settled
		c.Shared = true
		c.Ready = true
		return c, err
	case err != nil:
		return c, err
	}
	var old claim478
	if json.Unmarshal(reply.Body, &old) != nil || slices.ContainsFunc(old.IDs, func(id string) bool { return kv.CheckKey(kv.ClusterKey(id)) != nil }) {
		return c, kv.ErrDamaged
	}
	c.IDs = old.IDs
	c.Blank = len(old.IDs) == 0
	c.Shared = old.Shared
	c.Renamed = old.Doubt > 1
	c.Seeks = true
	return c, nil
}

// AnswerOrigin is the peer.Handler for the claims of release 478d30e4. That release sets its store
// aside for another one that has no doubt, so a store that would give way looks blank.
func (d *Identity) AnswerOrigin(from string, question []byte, _ int) ([]byte, error) {
	var theirs claim478
	if json.Unmarshal(question, &theirs) != nil {
		return nil, kv.ErrDamaged
	}
	mine := d.claim()
	answer := claim478{Shared: true, Related: slices.ContainsFunc(theirs.IDs, d.admission.HasID)}
	if answer.Related || !mine.Blank && mine.Shared {
		answer.IDs = mine.IDs
	}
	if mine.Phase != kv.Settled && len(answer.IDs) > 0 {
		answer.Doubt = 1
	}
	if !answer.Related && len(answer.IDs) == 0 {
		d.store.Differs(from)
	}
	return json.Marshal(answer)
}
