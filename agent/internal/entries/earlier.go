package entries

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// Earlier releases name no ID when they ask for entries or push them, so this agent asks them for
// theirs. Release 384c772 knows no IDs, but saves and forwards them like all entries.

// earlierMemory is how long a result about a member of an earlier release is used. It covers the
// questions of one comparison, and is shorter than the move of a host.
const earlierMemory = 3 * time.Second

const (
	// apartMemory is how long a member with another store gets only public entries without a new verdict.
	apartMemory = time.Minute
	// maxEarlier limits the members about which results are kept.
	maxEarlier = 4096
)

// earlierPeers are the members of earlier releases that were met. Safe for concurrent use.
type earlierPeers struct {
	mu    sync.Mutex
	known map[string]earlierPeer
}

type earlierPeer struct {
	at     time.Time // of the last verdict
	shares bool      // the verdict
}

// NoteEarlier records whether all entries are exchanged with a member of an earlier release.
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

// AskID asks a member of an earlier release what it has of an ID.
func (rep *Replicator) AskID(ctx context.Context, member, id string) (Status, error) {
	return decodeStatus(rep.connect(ctx, member).call(peer.KindEntry, []byte(kv.ClusterKey(id))))
}

func decodeStatus(reply peer.Reply, err error) (status Status, _ error) {
	if err == nil {
		err = json.Unmarshal(reply.Body, &status)
	}
	return status, err
}

// earlierHas reports whether this store may take entries from a member of release 384c772.
func (c *connection) earlierHas(id string) bool {
	if c.rep.earlier.get(c.member).sharesNow() {
		return true
	}
	status, err := decodeStatus(c.call(peer.KindEntry, []byte(kv.ClusterKey(id))))
	return err == nil && status.Version != 0
}

// AnswerUnnamed is the peer.Handler for comparisons that name no ID.
func (rep *Replicator) AnswerUnnamed(from string, question []byte, room int) ([]byte, error) {
	id, known := rep.admission.ID().Name, rep.earlier.get(from)
	switch {
	case rep.kv.Blank():
		return rep.AnswerPublic(from, question, room)
	case known.sharesNow():
		return rep.answerIn(from, id, question, room)
	}
	apart := !known.shares && time.Since(known.at) < apartMemory
	status, err := decodeStatus(rep.cfg.Call(rep.life, from, peer.KindEntry, []byte(kv.ClusterKey(id)), quickly))
	switch {
	case err == nil && (status.Version != 0 || status.Entries == 0 && rep.admission.Phase() == kv.Settled && !apart):
		rep.NoteEarlier(from, true)
		return rep.answerIn(from, id, question, room)
	case apart:
		return rep.AnswerPublic(from, question, room)
	}
	rep.cfg.Repairs.Differs(from)
	return nil, ErrStarting
}

// quickly is for a question of a peer.Handler, which delays all other answers.
var quickly = peer.Options{Tries: 1, Wait: 50 * time.Millisecond}
