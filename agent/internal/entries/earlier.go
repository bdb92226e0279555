package entries

import (
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/entries/origin"
)

// Earlier releases name no ID when they ask for entries or push them, so this agent asks them for
// theirs. Release 384c772 knows no IDs, but saves and forwards them like all entries.

// earlierMemory is how long a result about a member of an earlier release is used. It covers the
// questions of one comparison, and is shorter than the move of a host.
const earlierMemory = 3 * time.Second

// earlierPeers are the members of earlier releases that were met. Safe for concurrent use.
type earlierPeers struct {
	mu    sync.Mutex
	known map[string]earlierPeer
}

type earlierPeer struct {
	at      time.Time // of the last verdict
	shares  bool      // the verdict
	unnamed bool      // its release is 384c772
}

func (p *earlierPeers) update(member string, change func(*earlierPeer)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.known) == 0 || len(p.known) >= maxRemembered {
		p.known = map[string]earlierPeer{}
	}
	one := p.known[member]
	change(&one)
	p.known[member] = one
}

func (p *earlierPeers) get(member string) earlierPeer {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known[member]
}

// note records whether all entries are exchanged with a member, if it runs an earlier release.
func (p *earlierPeers) note(e encounter, shares bool) {
	if e.theirs.Earlier {
		p.update(e.member, func(one *earlierPeer) { one.at, one.shares = time.Now(), shares })
	}
}

func (p *earlierPeers) unnamed(member string) bool { return p.get(member).unnamed }

func (one earlierPeer) sharesNow() bool { return one.shares && time.Since(one.at) < earlierMemory }

// askStatus asks a member what it has of an ID.
func (s *Store) askStatus(member, id string, o peer.Options) (status Status, err error) {
	reply, err := s.cfg.Network.Call(s.life, member, peer.KindEntry, []byte(kv.ClusterKey(id)), o)
	if err == nil {
		err = json.Unmarshal(reply.Body, &status)
	}
	return status, err
}

// earlierHas reports whether this store may take entries from a member of release 384c772.
func (s *Store) earlierHas(member, id string) bool {
	if s.earlier.get(member).sharesNow() {
		return true
	}
	status, err := s.askStatus(member, id, peer.Options{Wait: askWait})
	return err == nil && status.Version != 0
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
func (s *Store) askEarlierClaim(member string) (origin.Claim, error) {
	id := s.id()
	status, err := s.askStatus(member, id.Name, peer.Options{Wait: askWait})
	c := origin.Claim{Earlier: true, Phase: origin.Settled, Shared: true, Ready: true, Entries: status.Entries}
	if err != nil || status.Version != 0 {
		c.IDs = []string{id.Name}
		return c, err
	}
	answer, err := s.ask(member, peer.KindOrigin, new(bool))([]byte("{}")) // a blank claim makes it take or give up nothing
	unnamed := errors.Is(err, peer.ErrUnknownKind)
	s.earlier.update(member, func(one *earlierPeer) { one.unnamed = unnamed })
	switch {
	case unnamed && status.Digest == s.Digest() && s.kv.Blank():
		c.Blank = true
		return c, nil
	case unnamed:
		store, _, err := s.peek(encounter{member: member, theirs: c})
		c = describe(store)
		c.Earlier, c.Phase, c.Shared, c.Ready = true, origin.Settled, true, true
		return c, err
	case err != nil:
		return c, err
	}
	var old claim478
	if json.Unmarshal(answer, &old) != nil || slices.ContainsFunc(old.IDs, func(id string) bool { return kv.CheckKey(kv.ClusterKey(id)) != nil }) {
		return c, kv.ErrDamaged
	}
	c.IDs, c.Blank, c.Shared, c.Renamed, c.Seeks = old.IDs, len(old.IDs) == 0, old.Shared, old.Doubt > 1, true
	return c, nil
}

// AnswerOrigin is the peer.Handler for the claims of release 478d30e4. That release sets its store
// aside for another one that has no doubt, so a store that would give way looks blank.
func (s *Store) AnswerOrigin(from string, question []byte, _ int) ([]byte, error) {
	var theirs claim478
	if json.Unmarshal(question, &theirs) != nil {
		return nil, kv.ErrDamaged
	}
	mine := s.claim()
	answer := claim478{Shared: true, Related: slices.ContainsFunc(theirs.IDs, s.hasID)}
	if answer.Related || !mine.Blank && mine.Shared {
		answer.IDs = mine.IDs
	}
	if mine.Phase != origin.Settled && len(answer.IDs) > 0 {
		answer.Doubt = 1
	}
	if !answer.Related && len(answer.IDs) == 0 {
		s.Differs(from)
	}
	return json.Marshal(answer)
}

// AnswerUnnamed is the peer.Handler for comparisons that name no ID.
func (s *Store) AnswerUnnamed(from string, question []byte, room int) ([]byte, error) {
	id, known := s.id().Name, s.earlier.get(from)
	switch {
	case s.kv.Blank():
		return s.AnswerPublic(from, question, room)
	case known.sharesNow():
		return s.answerIn(from, id, question, room)
	}
	apart := !known.shares && time.Since(known.at) < kinMemory
	status, err := s.askStatus(from, id, quickly)
	switch {
	case err == nil && (status.Version != 0 || status.Entries == 0 && s.phase() == origin.Settled && !apart):
		s.earlier.update(from, func(one *earlierPeer) { one.at, one.shares = time.Now(), true })
		return s.answerIn(from, id, question, room)
	case apart:
		return s.AnswerPublic(from, question, room)
	}
	s.Differs(from)
	return nil, errStarting
}

// quickly is for a question of a peer.Handler, which delays all other answers.
var quickly = peer.Options{Tries: 1, Wait: 50 * time.Millisecond}
