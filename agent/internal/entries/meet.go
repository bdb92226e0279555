package entries

import (
	"bytes"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/entries/origin"
	"github.com/gossip/gossip/agent/internal/view"
)

// An agent changes only its own IDs, and only after it has asked another one. Answering changes
// no ID, so two agents that meet at the same time need no agreement.

var (
	errOtherStore = errors.New("the member has another store")
	errStarting   = errors.New("the member, or this agent, has not compared its store with those of its seeds yet")
)

// encounter is what this agent knows of the store of a member.
type encounter struct {
	member string
	theirs origin.Claim
	facts  origin.Facts
}

// inquire asks a member for its claim, and reads its store if the IDs cannot decide.
func (s *Store) inquire(member string) (e encounter, err error) {
	mine := s.claim()
	e.member = member
	if e.theirs, err = s.askClaim(member, mine); err != nil {
		return e, err
	}
	if e.theirs.Phase != origin.Starting && origin.NeedsContent(mine, e.theirs) {
		e.facts, err = s.kinship(e)
	}
	return e, err
}

func (s *Store) askClaim(member string, mine origin.Claim) (origin.Claim, error) {
	question, err := json.Marshal(mine)
	if err != nil {
		return origin.Claim{}, err
	}
	answer, err := s.ask(member, peer.KindClaim, new(bool))(question)
	if errors.Is(err, peer.ErrUnknownKind) {
		return s.askEarlierClaim(member)
	}
	if err != nil {
		return origin.Claim{}, err
	}
	return decodeClaim(answer)
}

func decodeClaim(data []byte) (c origin.Claim, err error) {
	if json.Unmarshal(data, &c) != nil || len(c.IDs) == 0 || len(c.IDs) > origin.MaxIDs || c.Phase > origin.InConflict ||
		kv.CheckKey(kv.ClusterKey(c.IDs[0])) != nil {
		return c, kv.ErrDamaged
	}
	return c, nil
}

// AnswerClaim is the peer.Handler for claims.
func (s *Store) AnswerClaim(from string, question []byte, _ int) ([]byte, error) {
	theirs, err := decodeClaim(question)
	if err != nil {
		return nil, err
	}
	mine := s.claim()
	if i := slices.IndexFunc(theirs.IDs, s.hasID); i >= 0 { // it may not be among the first
		mine.IDs[len(mine.IDs)-1] = theirs.IDs[i]
		mine.IDs = slices.Compact(mine.IDs)
	} else if v := origin.Decide(mine, theirs, origin.Facts{}); v == origin.Take || v == origin.Merge {
		s.Differs(from)
	}
	return json.Marshal(mine)
}

// inquireAll asks members at the same time, and returns the answers. It waits for no more after one
// that enough accepts. silent means that a member has not answered, although it may have a store.
func (s *Store) inquireAll(members []string, enough func(encounter) bool) (answers []encounter, silent bool) {
	type result struct {
		encounter
		err error
	}
	results := make(chan result, len(members))
	for _, member := range members {
		started := s.life.Go(func() {
			e, err := s.inquire(member)
			results <- result{e, err}
		})
		if !started {
			return nil, true
		}
	}
	for range members {
		r := <-results
		if r.err != nil {
			silent = silent || !storeless(r.err)
		} else if answers = append(answers, r.encounter); enough(r.encounter) {
			break
		}
	}
	return answers, silent
}

func storeless(err error) bool {
	return errors.Is(err, peer.ErrUnknownKind) || errors.Is(err, peer.ErrStock)
}

// maxAsked limits the members that are asked at a time. A list of seeds can name the whole cluster.
const maxAsked = 16

func sample(names []string) []string {
	rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	return names[:min(len(names), maxAsked)]
}

func (s *Store) peers() (names []string) {
	for _, m := range s.cfg.View.Roster().Members {
		if m.Name != s.cfg.Self && m.Status == view.StatusAlive && m.RunsGossip() {
			names = append(names, m.Name)
		}
	}
	return names
}

// counts reports whether the store of a member can decide about that of this agent.
func (e encounter) counts() bool { return e.theirs.Phase == origin.Settled && !e.theirs.Blank }

// poll is the result of asking several members.
type poll struct {
	encounter                // with the lowest verdict among those that count
	verdict   origin.Verdict // Apart if none counts
	settled   bool           // a member has settled, even if it is blank
	starting  bool           // a member with entries has not settled yet
	silent    bool
}

func (s *Store) poll(members []string, adopt bool) poll {
	mine := s.claim()
	answers, silent := s.inquireAll(sample(members), func(e encounter) bool {
		return e.counts() && (mine.Blank || origin.Common(mine, e.theirs) != "")
	})
	p := poll{verdict: origin.Apart, silent: silent}
	mine = s.claim()
	for _, e := range answers {
		p.settled = p.settled || e.theirs.Phase == origin.Settled
		p.starting = p.starting || e.theirs.Phase == origin.Starting && !e.theirs.Blank
		e.facts.Seed, e.facts.Adopt = true, adopt
		if v := origin.Decide(mine, e.theirs, e.facts); e.counts() && v < p.verdict {
			p.encounter, p.verdict = e, v
		}
	}
	return p
}

// askSeeds ends the start of the store, or its conflict, if the seeds allow that. It returns a seed
// whose entries to fetch, or "". The caller holds changing.
func (s *Store) askSeeds() (source string) {
	seeds, pending, _ := s.cfg.Cluster.SeedMembers()
	phase := s.phase()
	if phase == origin.Starting && len(s.peers()) == 0 {
		return "" // Review settles an agent that stays alone
	}
	s.identity.mu.Lock()
	doubtful := s.identity.doubtful
	s.identity.mu.Unlock()
	p := s.poll(seeds, s.adopts())
	if (phase == origin.InConflict || doubtful && !pending) && !p.settled && s.conflictsWithMembers(phase) {
		return ""
	}
	switch {
	case p.verdict <= origin.Merge:
		if !s.unite(p.encounter) {
			return ""
		}
		source = p.member
	case p.silent && (doubtful || phase == origin.InConflict), pending && doubtful, p.starting && s.kv.Blank():
		return ""
	case p.verdict == origin.Adopt, p.verdict == origin.Conflict:
		s.enterConflict(p)
		return ""
	}
	if phase == origin.InConflict {
		s.log.Info("the conflict has ended: the seeds no longer have another store")
	}
	s.settle()
	return source
}

// conflictsWithMembers lets other members stand in for seeds that are down, and reports whether the agent
// is in conflict with them. So no restart and no partition ends a conflict.
func (s *Store) conflictsWithMembers(phase origin.Phase) bool {
	p := s.poll(s.peers(), false)
	if p.verdict == origin.Conflict {
		s.enterConflict(p)
		return true
	}
	return phase == origin.InConflict && (p.silent || s.cfg.View.Roster().Confidence.Isolated)
}

func (s *Store) enterConflict(p poll) {
	if s.suspend(toStore(p.member, p.theirs)) == origin.Starting && p.verdict != origin.Adopt {
		s.log.Error(s.Conflict().Error())
	}
	if p.verdict == origin.Adopt && !p.silent {
		if _, err := s.adopt(p.encounter); err != nil {
			s.log.Error("cannot adopt the store of the cluster", "err", err)
		}
	}
}

// confirmHome clears the mark of a renamed store once a seed has its ID. Any member will do for the
// only seed of a cluster.
func (s *Store) confirmHome() {
	if _, renamed, _ := s.Changed(); !renamed || s.phase() != origin.Settled {
		return
	}
	seeds, _, none := s.cfg.Cluster.SeedMembers()
	if none {
		seeds = s.peers()
	}
	if s.poll(seeds, false).verdict == origin.Same {
		s.atHome()
	}
}

// meet asks a member whose store seems to have no ID of this one, and applies the verdict. The
// caller holds changing.
func (s *Store) meet(member string) (encounter, origin.Verdict, error) {
	e, err := s.inquire(member)
	if err != nil {
		return e, origin.Apart, err
	}
	verdict := origin.Decide(s.claim(), e.theirs, e.facts)
	if verdict == origin.Take && !e.theirs.Blank { // a store gives way to that of its seeds first
		seeds, _, _ := s.cfg.Cluster.SeedMembers()
		if p := s.poll(seeds, false); p.verdict == origin.Take {
			s.unite(p.encounter)
			verdict = origin.Decide(s.claim(), e.theirs, e.facts)
		} else if p.starting && !slices.Contains(seeds, member) {
			verdict = origin.Wait
		}
	}
	if verdict <= origin.Merge && !s.unite(e) {
		verdict = origin.Wait
	}
	return e, verdict, nil
}

// unite gives this store an ID of another one, if the rule still allows that. It reports whether the
// agents may exchange their entries. The caller holds changing.
func (s *Store) unite(e encounter) bool {
	d := &s.identity
	d.idLock.Lock()
	defer d.idLock.Unlock()
	mine := s.claim()
	verdict := origin.Decide(mine, e.theirs, e.facts)
	switch {
	case verdict > origin.Merge:
		return false
	case verdict == origin.Same:
	case len(e.theirs.IDs) == 0:
		s.hasPeer()
	case verdict == origin.Merge:
		s.kv.AddID(firstID(e.theirs))
	case mine.Blank:
		s.kv.SetID(firstID(e.theirs))
		d.mu.Lock()
		d.record.Marked = e.theirs.Renamed
		d.mu.Unlock()
	default:
		s.kv.ReplaceID(firstID(e.theirs))
	}
	if verdict != origin.Same && !mine.Blank && !e.theirs.Blank {
		s.log.Info("merging the entries of this agent with those of a member", "member", e.member, "its store", toStore(e.member, e.theirs).ID)
	}
	if e.facts.Seed && !e.theirs.Blank {
		s.atHome()
	}
	s.earlier.note(e, true)
	return true
}

func firstID(c origin.Claim) kv.ID { return kv.ID{Name: c.IDs[0], Birth: c.Birth} }

// askIn returns the connection to a member for all entries. Each question names an ID that its store
// must have, because the member may take another one at any time. Its error is errOtherStore then.
func (s *Store) askIn(member, id string, noUDP *bool) kv.Ask {
	ask, unnamed := s.ask(member, peer.KindCompareIn, noUDP), false
	return func(question []byte) (answer []byte, err error) {
		if !unnamed {
			answer, err = ask(append([]byte(id+"\n"), question...))
			unnamed = errors.Is(err, peer.ErrUnknownKind) && s.earlierHas(member, id)
		}
		switch _, refused := errors.AsType[*peer.RefusedError](err); {
		case unnamed:
			return s.ask(member, peer.KindCompare, noUDP)(question)
		case refused, errors.Is(err, peer.ErrUnknownKind):
			return nil, errOtherStore
		}
		return answer, err
	}
}

// askPublic returns the connection to a member for the entries that agents write for themselves.
func (s *Store) askPublic(member string, noUDP *bool) kv.Ask {
	kind := peer.KindComparePublic
	return func(question []byte) ([]byte, error) {
		answer, err := s.ask(member, kind, noUDP)(question)
		if errors.Is(err, peer.ErrUnknownKind) && kind != peer.KindCompare {
			kind = peer.KindCompare
			return s.ask(member, kind, noUDP)(question)
		}
		return answer, err
	}
}

// AnswerIn is the peer.Handler for comparisons of all entries.
func (s *Store) AnswerIn(from string, question []byte, room int) (answer []byte, err error) {
	id, question, _ := bytes.Cut(question, []byte("\n"))
	return s.answerIn(from, string(id), question, room)
}

func (s *Store) answerIn(from, id string, question []byte, room int) (answer []byte, err error) {
	behind := false
	if !s.under(named(id), func() { answer, behind, err = s.kv.Answer(s.cfg.Now(), kv.AllEntries, question, answerRoom(room)) }) {
		return nil, errOtherStore
	}
	if behind && from != s.cfg.Self {
		s.Differs(from)
	}
	return answer, err
}

// answerRoom returns the size after which an answer ends. Above room, the member asks again by TCP.
func answerRoom(room int) int { return max(room, peer.MaxPacket) }

// AnswerPublic is the peer.Handler for comparisons with members that have another store.
func (s *Store) AnswerPublic(_ string, question []byte, room int) ([]byte, error) {
	if s.phase() == origin.Starting && !s.kv.Blank() { // the saved ones may be of another cluster
		return nil, errStarting
	}
	answer, _, err := s.kv.Answer(s.cfg.Now(), kv.PublicEntries, question, answerRoom(room))
	return answer, err
}

// peek fetches the store of a member into memory. It changes neither store.
func (s *Store) peek(e encounter) (*kv.Store, kv.Compared, error) {
	scratch := s.kv.Scratch(s.cfg.Now())
	ask := s.ask(e.member, peer.KindCompare, new(bool))
	if !e.theirs.Earlier || len(e.theirs.IDs) > 0 && !s.earlier.unnamed(e.member) {
		ask = s.askIn(e.member, e.theirs.IDs[0], new(bool))
	}
	c, err := scratch.Compare(s.cfg.Now(), kv.AllEntries, ask)
	return scratch, c, err
}

// kinMemory is how long the result of reading a store is used again.
const kinMemory = time.Minute

// kinships remembers unrelated stores, which would otherwise be read for each comparison.
type kinships struct {
	mu        sync.Mutex
	unrelated map[string]time.Time // by member, until when
}

// kinship returns the facts that only the entries of both stores tell.
func (s *Store) kinship(e encounter) (f origin.Facts, err error) {
	k := &s.kinships
	k.mu.Lock()
	known := time.Now().Before(k.unrelated[e.member])
	k.mu.Unlock()
	if known {
		return f, nil
	}
	theirs, c, err := s.peek(e)
	if err != nil {
		return f, err
	}
	f.CommonVersion = s.kv.SharesVersion(theirs)
	f.MineAddsNothing, f.TheirsAddsNothing = len(theirs.Gains(s.kv)) == 0, len(s.kv.Gains(theirs)) == 0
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
