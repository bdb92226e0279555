package entries

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// Earlier versions name no ID when they ask for entries or push them, so this agent asks them for
// theirs. Version 0.2.0 knows no IDs, but saves and forwards them like all entries.

// earlierMemory is how long a result about a member of an earlier version is used. It covers the
// questions of one comparison, and is shorter than the move of a host.
const earlierMemory = 3 * time.Second

const (
	// apartMemory is how long a member with another store gets only public entries without a new verdict.
	apartMemory = time.Minute
	// maxEarlier limits the members about which results are kept.
	maxEarlier = 4096
)

// earlierPeers are the members of earlier versions that were met. Safe for concurrent use.
type earlierPeers struct {
	mu    sync.Mutex
	known map[string]earlierPeer
}

type earlierPeer struct {
	at     time.Time // when shares was decided
	shares bool      // all entries are exchanged with the member, not only the public ones
}

// NoteEarlier records whether all entries are exchanged with a member of an earlier version.
func (rep *Replicator) NoteEarlier(member string, shares bool) {
	p := &rep.earlier
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.known) == 0 || len(p.known) >= maxEarlier {
		p.known = map[string]earlierPeer{}
	}
	p.known[member] = earlierPeer{time.Now(), shares}
}

func (p *earlierPeers) get(member string) earlierPeer {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known[member]
}

func (one earlierPeer) sharesNow() bool { return one.shares && time.Since(one.at) < earlierMemory }

// AskID asks a member of an earlier version what it has of an ID.
func (rep *Replicator) AskID(ctx context.Context, member, id string) (Status, error) {
	return decodeStatus(rep.connect(ctx, member).call(peer.KindEntry, []byte(kv.ClusterKey(id))))
}

func decodeStatus(reply peer.Reply, err error) (status Status, _ error) {
	if err == nil {
		err = json.Unmarshal(reply.Body, &status)
	}
	return status, err
}

// earlierHas reports whether this store may take entries from a member of version 0.2.0.
func (c *connection) earlierHas(id string) bool {
	if c.rep.earlier.get(c.member).sharesNow() {
		return true
	}
	status, err := decodeStatus(c.call(peer.KindEntry, []byte(kv.ClusterKey(id))))
	return err == nil && status.Version != 0
}

// AnswerUnnamed is the peer.Handler for comparisons that members of earlier versions start. Their
// questions do not name the ID of their store, so this agent must find out whether it is the same.
// If so, the member gets all entries. Otherwise it gets only the public ones, such as services, and
// no entries of operators. While that is undecided, the error is ErrStarting.
func (rep *Replicator) AnswerUnnamed(from string, question []byte, room int) ([]byte, error) {
	id := rep.admission.ID().Name
	known := rep.earlier.get(from)
	if rep.kv.Blank() { // there are no entries of operators to give
		return rep.AnswerPublic(from, question, room)
	}
	if known.sharesNow() {
		return rep.answerIn(from, id, question, room)
	}

	// The ID is itself an entry, so ask the member whether it has that entry. A member without any
	// entries may also take this store, provided that this agent is sure of its own store (Settled),
	// and that the member has not recently had another one.
	hadOtherStore := !known.shares && time.Since(known.at) < apartMemory
	status, err := decodeStatus(rep.cfg.Call(rep.life, from, peer.KindEntry, []byte(kv.ClusterKey(id)), oneQuickTry))
	if err == nil {
		hasID := status.Version != 0
		mayTakeStore := !hasID && status.Entries == 0 && rep.admission.Phase() == kv.Settled && !hadOtherStore
		if hasID || mayTakeStore {
			rep.NoteEarlier(from, true)
			return rep.answerIn(from, id, question, room)
		}
	}
	if hadOtherStore {
		return rep.AnswerPublic(from, question, room)
	}

	// A comparison that this agent starts decides whether the stores are the same.
	rep.cfg.Repairs.Differs(from)
	return nil, ErrStarting
}

// oneQuickTry is for a question of a peer.Handler, which delays all other answers.
var oneQuickTry = peer.Options{Tries: 1, Wait: 50 * time.Millisecond}
