// Package ready decides whether an agent is ready, and names what it waits for. It is pure, and only
// reads. Package cluster keeps the Search, and package storesync the evidence about the Store.
//
// An agent needs the members of its cluster (Search.Complete), then their entries (Waits). It stays
// ready while it reaches most members, which package trust measures, and can compare its entries.
package ready

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/suggest"
)

const (
	// RejoinLimit is how long an agent that had members waits for one of them. After a power cut they
	// refuse connections at once while they boot, and that is no reason to answer without them.
	RejoinLimit = 5 * time.Minute
	// RejoinGrace is how long the other members of the last run have once one has answered.
	RejoinGrace = 500 * time.Millisecond
	// SurvivorWait is how long the members that a survivor had lost have for their answer.
	SurvivorWait = time.Second
	// SeedWait is how long silent seeds may still bring members, or a complete store.
	SeedWait = 2 * time.Second
)

// Reasons that also appear in errors and in the log.
var (
	Refused = "a seed refuses it, because the cluster name or the keys differ; run '" +
		suggest.Command("gossip doctor") + "'"
	Unfounded = "it was invited, and has reached no member with the entries of the cluster; " +
		"if the cluster runs, correct the network or the seeds; " +
		"if it is new or lost, run '" + suggest.Command("gossip cluster found") + "' or '" +
		suggest.Command("gossip restore") + "' on one host"
)

// StoreRemedy is the advice in messages about two stores.
var StoreRemedy = fmt.Sprintf("run '%s' on each host with the wrong store, to put its entries into a file "+
	"and take the others, or '%s' on one host, to keep both",
	suggest.Command("gossip cluster adopt"), suggest.Command("gossip cluster merge"))

// Reasons that suggest no command.
const (
	Stalled = "it cannot compare entries and services with members that are alive"
	Slow    = loading + ", which arrive slowly"
	loading = "it is still fetching entries and services"
)

// ErrClock is a Store.Lack.
var ErrClock = errors.New("the clock of this host is more than a year behind that of other members, " +
	"so the agent rejects their entries and services; set the clock")

// Search is how far an agent is in finding its members.
type Search struct {
	// Synced means that the search was Complete once, or that the operator has ended it. It never reverts.
	Synced    bool
	Joins     int       // in progress
	Met       time.Time // the first exchange of state with a member, whichever agent began it
	Seeded    bool      // a seed has answered, even if it was this agent, or there is none
	Refused   bool      // a seed has another name or key, so a cluster runs there
	Contacted bool      // the members of the last run have been tried
	Withheld  bool      // they are not tried yet, because new seeds may mean that the host has moved
	WaitUntil time.Time // the end of the wait for them; zero if all had left
	// Resumed is the start of a survivor: its last run was isolated, or had outlived all other members.
	Resumed time.Time
	// LastLost is the member that it had lost last, at LostAt. That one may have returned while the survivor
	// was down, so the survivor denies nothing for RejoinLimit.
	LastLost string
	LostAt   time.Time
	// Predecessor is the address of another agent with the same name, whose end this agent waits for.
	Predecessor netip.AddrPort
	// SiteUnknown means that the agent takes the name of its site from its cluster, and has not got it yet.
	SiteUnknown bool
}

// NameTaken is the reason of an agent with a Predecessor.
func (s Search) NameTaken() string {
	return "the live member at " + s.Predecessor.String() + " has the name of this agent; " +
		"this agent joins when that member has stopped, or after '" +
		suggest.Command("gossip join") + "' with another name in -node"
}

// Complete reports whether the agent has searched long enough to answer from its list of members.
// The result can change without an event, so callers must ask again at three times: WaitUntil,
// Met + RejoinGrace, and Resumed + SurvivorWait.
func (s Search) Complete(now time.Time) bool {
	if s.Synced {
		return true
	}
	if s.Predecessor.IsValid() {
		return false // another agent still has this agent's name
	}
	return s.foundCluster(now) || s.mayAssumeAlone(now)
}

// foundCluster reports whether one member has answered, and the members of the agent's last run have
// had their chance to answer, too.
func (s Search) foundCluster(now time.Time) bool {
	if s.Met.IsZero() {
		return false // no member has answered
	}
	if s.Withheld {
		return false // the host may have moved, so the agent has not tried its former members yet
	}
	return s.Contacted || now.Sub(s.Met) >= RejoinGrace
}

// mayAssumeAlone reports whether an agent that has not found its cluster may stop waiting for it.
func (s Search) mayAssumeAlone(now time.Time) bool {
	if s.Refused {
		return false // a seed refuses this agent, which shows that a cluster runs
	}
	if now.Before(s.WaitUntil) {
		return false // the members of the last run may still be booting
	}

	// If the last run was isolated, or had outlived all other members, the agent needs no answer from a
	// seed. It only tries its former members, for at most SurvivorWait.
	if survivor := !s.Resumed.IsZero(); survivor {
		return s.Contacted || now.Sub(s.Resumed) >= SurvivorWait
	}
	return s.Contacted && s.Seeded
}

// Outsider reports whether a seed refuses an agent that remembers no member. Its peers may then be new
// agents with the same mistake.
func (s Search) Outsider() bool { return s.Refused && s.WaitUntil.IsZero() }

// Stage is how far a store is in getting the entries of its cluster.
type Stage uint8

// The stages. One comparison with any store is not enough, because two new agents have equal, empty stores.
const (
	Loading Stage = iota
	// Founder means that the agent was the only gossip agent. It stays ready when others join it, but is
	// Loading again when it joins others.
	Founder
	// Complete follows a comparison with a complete store, or with those of all live members. It never reverts.
	Complete
)

// Store is what an agent knows of its entries.
type Store struct {
	Stage     Stage
	Unfounded bool   // it is invited, and has never been complete. Only a complete store or the operator ends that
	Behind    bool   // its first transfer from a complete store is slow, or was interrupted
	Stall     string // Stalled or Slow, if its comparisons keep failing
	Lack      error  // why entries are missing: ErrClock, or there is no space for them
	Conflict  error  // how it differs from the store of its seeds

	// Until it is Complete:
	Peers, Missing int       // live gossip agents, and members whose entries it has not fetched
	MetPeers       bool      // it has seen another gossip agent alive
	Fetched        time.Time // when it first had the entries of all other members
}

// Waits adds to c each reason why the agent is not ready yet, and returns the next stage of its
// store. c comes from package trust, and so far only says how reliable the list of members is.
func Waits(now time.Time, members []*view.Member, s Search, st Store, c *view.Confidence) Stage {
	s.awaitMembers(now, c)
	s.awaitMajority(now, members, c)

	if st.Stall != "" {
		c.Await(view.WaitComparison, st.Stall)
	}

	clockBehind := errors.Is(st.Lack, ErrClock)
	if clockBehind {
		c.Await(view.WaitClock, st.Lack.Error())
	} else if st.Lack != nil {
		c.Await(view.WaitSpace, st.Lack.Error())
	}

	// With a wrong clock, the store rejects entries, so it cannot advance.
	if st.Stage != Complete && !clockBehind {
		st.Stage = st.awaitEntries(now, s, c)
	}
	if st.Conflict != nil {
		c.Await(view.WaitDecision, st.Conflict.Error())
	}

	// The name usually arrives with the first members, so it is no reason while these are missing.
	if s.SiteUnknown && c.Synced {
		c.Await(view.WaitSite, "no member has sent it the name of its site; "+
			"if that lasts, set datacenter, and restart the agent")
	}
	return st.Stage
}

// awaitMembers adds the reason why the agent does not have the members of its cluster yet, if any.
func (s Search) awaitMembers(now time.Time, c *view.Confidence) {
	hadMembers := !s.WaitUntil.IsZero()
	c.Rejoining = hadMembers && !c.Synced

	onlySavedMembersLeft := s.Seeded && hadMembers
	switch {
	case s.Predecessor.IsValid():
		c.Await(view.WaitSeeds, s.NameTaken())
	case c.Synced:
		// The search is complete.
	case s.Refused:
		c.Await(view.WaitAcceptance, Refused)
	case s.Withheld:
		c.Await(view.WaitSeeds, "its seeds have changed, and it has not compared its store with theirs")
	case !s.Met.IsZero():
		c.Await(view.WaitSavedMembers, "it is still contacting the members of its last run")
	case now.Before(s.WaitUntil) || onlySavedMembersLeft:
		c.Await(view.WaitSavedMembers, "no member of its last run has answered")
	default:
		c.Await(view.WaitSeeds, "no seed has answered")
	}
}

// awaitMajority adds a wait while members that the agent has lost may still run.
func (s Search) awaitMajority(now time.Time, members []*view.Member, c *view.Confidence) {
	failed := func(m *view.Member) bool { return m.Name == s.LastLost && m.Status == view.StatusFailed }
	switch {
	case c.Remaining:
		// After a long isolation without a sign of the lost members, the agent is ready again.
	case c.Isolated:
		c.Await(view.WaitMajority, cmp.Or(c.Evidence, "most members do not answer"))
	case now.Sub(s.LostAt) < RejoinLimit && s.Met.IsZero() && slices.ContainsFunc(members, failed):
		// A survivor has restarted. The member that it lost last may have returned while it was down.
		c.Await(view.WaitMajority, "no member has answered since its start; "+
			"if they are gone for good, remove them with '"+
			suggest.Command("gossip force-leave NAME")+"'")
	}
}

// awaitEntries adds to c what an incomplete store waits for, and returns the store's next stage:
// Loading while it fetches the entries of members, Founder if no other agent has a store, or
// Complete. The first case that applies decides.
func (st Store) awaitEntries(now time.Time, s Search, c *view.Confidence) Stage {
	// An agent that is joining others must wait for their entries. An agent that others join need not.
	joining := s.joining(now)

	// With the entries of all known members fetched, seeds have SeedWait to bring further members.
	seedsMayAnswer := joining && !st.Fetched.IsZero() && now.Sub(st.Fetched) < SeedWait
	onlyGossipAgent := st.Missing == 0 && st.Peers == 0

	switch {
	case st.Unfounded && s.Predecessor.IsValid():
		// An invited agent cannot join while another member has its name.
		c.Await(view.WaitFounding, s.NameTaken())
	case st.Unfounded && st.Conflict == nil:
		// An invited agent needs a complete store or the operator, whatever else it fetches.
		if st.Missing > 0 && c.Synced {
			c.Await(view.WaitEntries, loading)
		}
		c.Await(view.WaitFounding, Unfounded)
	case !c.Synced:
		// The agent still waits for its members, which come before the entries.
	case s.Outsider() && st.Conflict == nil && st.Stage == Loading && st.MetPeers:
		// A seed refuses this new agent. The stores that it has met may be of agents with the same mistake.
		c.Await(view.WaitAcceptance, Refused)
	case onlyGossipAgent && seedsMayAnswer && st.Stage == Loading:
		c.Await(view.WaitSeeds, "its first members run Serf, and the seeds may bring others")
	case onlyGossipAgent:
		return Founder
	case st.Missing == 0 && !seedsMayAnswer:
		// It has the entries of all members, and expects no further ones from the seeds.
		return Complete
	case (st.Missing > 0 && joining) || st.Stage == Loading:
		// A founder that joins others loads again, and a loading store continues.
		c.Await(view.WaitEntries, loading)
		return Loading
	case st.Missing > 0 && st.Peers > 0 && st.Behind:
		// Others have found this founder, and its transfer from a complete store is slow or interrupted.
		c.Await(view.WaitEntries, loading)
	}
	return st.Stage
}

// joining reports whether the agent is trying to join other members. An agent whose last run was
// isolated, or had outlived all others, counts as joining until RejoinGrace after it has met a member.
func (s Search) joining(now time.Time) bool {
	if s.Joins > 0 {
		return true
	}
	survivor := !s.Resumed.IsZero()
	return survivor && (s.Met.IsZero() || now.Sub(s.Met) < RejoinGrace)
}
