package storesync

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/storesync/origin"
	"github.com/gossip/gossip/agent/internal/view"
)

// An agent changes only its own IDs, and only after it has asked another one. Answering changes
// no ID, so two agents that meet at the same time need no agreement.

// encounter is what this agent knows of the store of a member.
type encounter struct {
	member string
	theirs origin.Claim
	facts  origin.Facts
}

// inquire asks a member for its claim, and reads its store if the IDs cannot decide.
func (d *Identity) inquire(ctx context.Context, member string) (e encounter, err error) {
	mine := d.claim()
	e.member = member
	if e.theirs, err = d.askClaim(ctx, member, mine); err != nil {
		return e, err
	}
	if e.theirs.Phase != kv.Starting && origin.NeedsContent(mine, e.theirs) {
		e.facts, err = d.kinship(ctx, e)
	}
	return e, err
}

func (d *Identity) askClaim(ctx context.Context, member string, mine origin.Claim) (origin.Claim, error) {
	question, err := json.Marshal(mine)
	if err != nil {
		return origin.Claim{}, err
	}
	reply, err := d.ask(ctx, member, peer.KindClaim, question)
	if peer.Predates(reply, err) {
		return d.askEarlierClaim(ctx, member)
	}
	if err != nil {
		return origin.Claim{}, err
	}
	return decodeClaim(reply.Body)
}

func (d *Identity) ask(ctx context.Context, member string, kind uint8, question []byte) (peer.Reply, error) {
	return d.cfg.Cluster.Call(ctx, member, kind, question, peer.Options{Wait: entries.AskWait})
}

func decodeClaim(data []byte) (c origin.Claim, err error) {
	if json.Unmarshal(data, &c) != nil || len(c.IDs) == 0 || len(c.IDs) > origin.MaxIDs || c.Phase > kv.InConflict ||
		kv.CheckKey(kv.ClusterKey(c.IDs[0])) != nil {
		return c, kv.ErrDamaged
	}
	return c, nil
}

// AnswerClaim is the peer.Handler for claims.
func (d *Identity) AnswerClaim(from string, question []byte, _ int) ([]byte, error) {
	theirs, err := decodeClaim(question)
	if err != nil {
		return nil, err
	}
	mine := d.claim()
	if i := slices.IndexFunc(theirs.IDs, d.admission.HasID); i >= 0 { // it may not be among the first
		mine.IDs[len(mine.IDs)-1] = theirs.IDs[i]
		mine.IDs = slices.Compact(mine.IDs)
	} else if v := origin.Decide(mine, theirs, origin.Facts{}); v == origin.Take || v == origin.Merge {
		d.store.Differs(from)
	}
	return json.Marshal(mine)
}

// inquireAll asks members, and returns the answers. It waits for no more after one that enough accepts.
// silent means that a member has not answered, although it may have a store.
func (d *Identity) inquireAll(members []string, enough func(encounter) bool) (answers []encounter, silent bool) {
	results := make([]encounter, len(members))
	errs := make([]error, len(members))
	survey := peer.Survey{
		AtOnce: maxAsked,
		Enough: func(i int) bool {
			if errs[i] != nil {
				silent = silent || !peer.Unsupported(errs[i])
				return false
			}
			answers = append(answers, results[i])
			return enough(results[i])
		},
	}
	peer.AskAll(d.life, members, survey, func(ctx context.Context, i int, member string) bool {
		results[i], errs[i] = d.inquire(ctx, member)
		return true
	})
	return answers, silent
}

// maxAsked limits the members that are asked at a time. A list of seeds can name the whole cluster.
const maxAsked = 16

func sample(names []string) []string {
	rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	return names[:min(len(names), maxAsked)]
}

func (d *Identity) peers() (names []string) {
	for _, m := range d.cfg.View.Roster().Members {
		if m.Name != d.cfg.Self && m.Status == view.StatusAlive && m.RunsGossip() {
			names = append(names, m.Name)
		}
	}
	return names
}

// counts reports whether the store of a member can cause a merge or a conflict. One that is blank, or has
// not asked its own seeds yet, says nothing about the cluster.
func (e encounter) counts() bool { return e.theirs.Phase == kv.Settled && !e.theirs.Blank }

// poll is the result of asking several members.
type poll struct {
	encounter                // with the lowest verdict among those that count
	verdict   origin.Verdict // Apart if none counts
	settled   bool           // a member has settled, even if it is blank
	starting  bool           // a member with entries has not settled yet
	silent    bool
}

func (d *Identity) poll(members []string, adopt bool) poll {
	mine := d.claim()
	answers, silent := d.inquireAll(sample(members), func(e encounter) bool {
		return e.counts() && (mine.Blank || origin.Common(mine, e.theirs) != "")
	})
	p := poll{verdict: origin.Apart, silent: silent}
	mine = d.claim()
	for _, e := range answers {
		p.settled = p.settled || e.theirs.Phase == kv.Settled
		p.starting = p.starting || e.theirs.Phase == kv.Starting && !e.theirs.Blank
		e.facts.Seed = true
		e.facts.Adopt = adopt
		if v := origin.Decide(mine, e.theirs, e.facts); e.counts() && v < p.verdict {
			p.encounter, p.verdict = e, v
		}
	}
	return p
}

// askSeeds ends the start of the store, or its conflict, if the seeds allow that. It returns a seed
// whose entries to fetch, or "". The caller holds changing.
func (d *Identity) askSeeds() (source string) {
	contacts := d.cfg.Cluster.Contacts()
	phase := d.admission.Phase()
	if phase == kv.Starting && len(d.peers()) == 0 {
		return "" // Review settles an agent that stays alone
	}
	p := d.poll(contacts.Seeds, d.adopts())
	seedsDown := !contacts.Pending && !p.silent // a live seed is silent until it accepts a new address of this agent
	if (phase == kv.InConflict || d.doubtful && seedsDown) && !p.settled && d.conflictsWithMembers(phase) {
		return ""
	}
	switch {
	case p.verdict <= origin.Merge:
		if !d.unite(p.encounter) {
			return ""
		}
		source = p.member
	case p.silent && (d.doubtful || phase == kv.InConflict), contacts.Pending && d.doubtful, p.starting && d.kv.Blank():
		return ""
	case p.verdict == origin.Adopt, p.verdict == origin.Conflict:
		d.enterConflict(p)
		return ""
	}
	if phase == kv.InConflict {
		d.log.Info("the conflict has ended: the seeds no longer have another store")
	}
	d.endConflict()
	return source
}

// conflictsWithMembers lets other members stand in for seeds that are down, and reports whether the agent
// is in conflict with them. So no restart and no partition ends a conflict.
func (d *Identity) conflictsWithMembers(phase kv.Phase) bool {
	p := d.poll(d.peers(), false)
	if p.verdict == origin.Conflict {
		d.enterConflict(p)
		return true
	}
	return phase == kv.InConflict && (p.silent || d.cfg.View.Roster().Confidence.Isolated)
}

func (d *Identity) enterConflict(p poll) {
	was := d.admission.Suspend(toStore(p.member, p.theirs))
	if was == kv.Starting && p.verdict != origin.Adopt {
		d.log.Error(d.store.Conflict().Error())
	}
	defer d.cfg.View.Reassess()
	if p.verdict == origin.Adopt && !p.silent {
		if _, err := d.adopt(p.encounter); err != nil {
			d.log.Error("cannot adopt the store of the cluster", "err", err)
		}
	}
}

// confirmHome clears the mark of a renamed store once a seed has its ID. Any member will do for the
// only seed of a cluster.
func (d *Identity) confirmHome() {
	if !d.currentRecord().Renamed(d.settings) || d.admission.Phase() != kv.Settled {
		return
	}
	contacts := d.cfg.Cluster.Contacts()
	if contacts.None {
		contacts.Seeds = d.peers()
	}
	if d.poll(contacts.Seeds, false).verdict == origin.Same {
		d.atHome()
	}
}

// meet asks a member whose store seems to have no ID of this one, and applies the verdict. The
// caller holds changing.
func (d *Identity) meet(member string) (encounter, origin.Verdict, error) {
	e, err := d.inquire(d.life, member)
	if err != nil {
		return e, origin.Apart, err
	}
	verdict := origin.Decide(d.claim(), e.theirs, e.facts)
	if verdict == origin.Take && !e.theirs.Blank { // a store gives way to that of its seeds first
		seeds := d.cfg.Cluster.Contacts().Seeds
		if p := d.poll(seeds, false); p.verdict == origin.Take {
			d.unite(p.encounter)
			verdict = origin.Decide(d.claim(), e.theirs, e.facts)
		} else if p.starting && !slices.Contains(seeds, member) {
			verdict = origin.Wait
		}
	}
	if verdict <= origin.Merge && !d.unite(e) {
		verdict = origin.Wait
	}
	return e, verdict, nil
}

// unite gives this store an ID of another one, if the rule still allows that. It reports whether the
// agents may exchange their entries. The caller holds changing.
func (d *Identity) unite(e encounter) (united bool) {
	d.admission.ChangeIDs(func() { united = d.takeID(e) })
	return united
}

func (d *Identity) takeID(e encounter) bool {
	mine := d.claim()
	verdict := origin.Decide(mine, e.theirs, e.facts)
	switch {
	case verdict > origin.Merge:
		return false
	case verdict == origin.Same && mine.Blank && mine.Birth == "" && !e.theirs.Blank: // an invitation has no birth
		d.kv.SetID(firstID(e.theirs))
	case verdict == origin.Same:
	case len(e.theirs.IDs) == 0:
		d.admission.Share()
	case verdict == origin.Merge:
		d.kv.AddID(firstID(e.theirs))
	case mine.Blank:
		d.kv.SetID(firstID(e.theirs))
		d.mu.Lock()
		d.record.Marked = e.theirs.Renamed
		d.mu.Unlock()
	default:
		d.kv.ReplaceID(firstID(e.theirs))
	}
	if verdict != origin.Same && !mine.Blank && !e.theirs.Blank {
		d.log.Info("merging the entries of this agent with those of a member", "member", e.member, "its store", toStore(e.member, e.theirs).ID)
	}
	if e.facts.Seed && !e.theirs.Blank {
		d.atHome()
	}
	d.noteEarlier(e, true)
	return true
}

func firstID(c origin.Claim) kv.ID { return kv.ID{Name: c.IDs[0], Birth: c.Birth} }

// peek fetches the store of a member into memory. It changes neither store.
func (d *Identity) peek(ctx context.Context, e encounter) (*kv.Store, kv.Compared, error) {
	if e.theirs.Earlier && (len(e.theirs.IDs) == 0 || d.unnamed.has(e.member)) {
		return d.replicator.Peek(ctx, e.member, "")
	}
	return d.replicator.Peek(ctx, e.member, e.theirs.IDs[0])
}

// kinMemory is how long the result of reading a store is used again.
const kinMemory = time.Minute

// kinships remembers unrelated stores, which would otherwise be read for each comparison.
type kinships struct {
	mu        sync.Mutex
	unrelated map[string]time.Time // by member, until when
}

// kinship returns the facts that only the entries of both stores tell.
func (d *Identity) kinship(ctx context.Context, e encounter) (f origin.Facts, err error) {
	k := &d.kinships
	k.mu.Lock()
	known := time.Now().Before(k.unrelated[e.member])
	k.mu.Unlock()
	if known {
		return f, nil
	}
	theirs, c, err := d.peek(ctx, e)
	if err != nil {
		return f, err
	}
	f.CommonVersion = d.kv.SharesVersion(theirs)
	f.MineAddsNothing = len(theirs.Gains(d.kv)) == 0
	f.TheirsAddsNothing = len(d.kv.Gains(theirs)) == 0
	if f == (origin.Facts{}) && !c.Partial {
		k.mu.Lock()
		defer k.mu.Unlock()
		if len(k.unrelated) == 0 || len(k.unrelated) >= maxRemembered {
			k.unrelated = map[string]time.Time{}
		}
		k.unrelated[e.member] = time.Now().Add(kinMemory)
	}
	return f, nil
}

// maxRemembered limits the members about which results are kept.
const maxRemembered = 4096
