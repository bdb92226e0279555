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

// Earlier versions make no claim, so this agent derives one from what they can answer.

// unnamedPeers are the members of version 0.2.0, which knows no IDs. Safe for concurrent use.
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

// sharesAllEntries is a value for the parameter shares of noteEarlier.
const sharesAllEntries = true

// noteEarlier records whether all entries are exchanged with a member, if it runs an earlier
// version.
func (d *Identity) noteEarlier(e peerStore, shares bool) {
	if e.theirs.Earlier {
		d.replicator.NoteEarlier(e.member, shares)
	}
}

// earlierClaim is the claim of version 0.3.0.
type earlierClaim struct {
	IDs []string `json:",omitempty"` // none if the store is blank
	// Doubt is 1 while the agent has not found its cluster after a restart, and 2 after a new name or key.
	Doubt   uint8 `json:",omitzero"`
	Shared  bool  `json:",omitzero"`
	Related bool  `json:",omitzero"` // in an answer: the store has an ID of the question
}

// askEarlierClaim builds a claim, which describes a store, for a member whose version of gossip is
// too old to send one in the present form.
func (d *Identity) askEarlierClaim(ctx context.Context, member string) (origin.Claim, error) {
	// Ask for the entry that holds this store's ID. A version other than 0 means that the member has
	// that entry, and so the same store.
	id := d.admission.ID()
	status, err := d.replicator.AskID(ctx, member, id.Name)
	c := origin.Claim{Earlier: true, Phase: kv.Settled, Shared: true, Ready: true, Entries: status.Entries}
	if err != nil || status.Version != 0 {
		c.IDs = []string{id.Name}
		return c, err
	}

	// Ask for a claim in the form of version 0.3.0. The question is an empty claim, so that it does
	// not change the member's store. Version 0.2.0 does not know the request: its stores are unnamed.
	reply, err := d.ask(ctx, member, peer.KindOrigin, []byte("{}"))
	unnamed := peer.Predates(reply, err)
	d.unnamed.set(member, unnamed)
	switch {
	case unnamed && status.Digest == d.store.Digest() && d.kv.Blank():
		// Version 0.2.0 makes no claim, but its store equals this blank one.
		c.Blank = true
		return c, nil
	case unnamed:
		// Version 0.2.0 makes no claim, so fetch its store and describe that.
		store, _, err := d.peek(ctx, peerStore{member: member, theirs: c})
		c = describe(store)
		c.Earlier = true
		c.Phase = kv.Settled
		c.Shared = true
		c.Ready = true
		return c, err
	case err != nil:
		return c, err
	}

	return withEarlierClaim(c, reply.Body)
}

// withEarlierClaim completes c from body, the claim that a member of version 0.3.0 has sent.
func withEarlierClaim(c origin.Claim, body []byte) (origin.Claim, error) {
	var old earlierClaim
	if json.Unmarshal(body, &old) != nil || slices.ContainsFunc(old.IDs, invalidID) {
		return c, kv.ErrDamaged
	}
	c.IDs = old.IDs
	c.Blank = len(old.IDs) == 0
	c.Shared = old.Shared
	c.Renamed = old.Doubt > 1 // its agent has started with a new cluster name or key
	c.Seeks = true
	return c, nil
}

// AnswerOrigin is the peer.Handler for the claims of version 0.3.0. That version sets its store
// aside for another one that has no doubt, so a store that would give way looks blank.
func (d *Identity) AnswerOrigin(from string, question []byte, _ int) ([]byte, error) {
	var theirs earlierClaim
	if json.Unmarshal(question, &theirs) != nil {
		return nil, kv.ErrDamaged
	}

	mine := d.claim()
	answer := earlierClaim{Shared: true, Related: slices.ContainsFunc(theirs.IDs, d.admission.HasID)}
	keepsID := !mine.Blank && mine.Shared
	if answer.Related || keepsID {
		answer.IDs = mine.IDs
	}
	if mine.Phase != kv.Settled && len(answer.IDs) > 0 {
		answer.Doubt = 1
	}
	if !answer.Related && len(answer.IDs) == 0 { // this store gives way, by a comparison of its own
		d.store.Differs(from)
	}
	return json.Marshal(answer)
}
