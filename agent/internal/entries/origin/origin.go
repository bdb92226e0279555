// Package origin decides whether a store belongs to the cluster that its agent is in. It is pure.
//
// A store gets a random cluster ID with its first entry. Stores that merge get each other's IDs. An
// agent that starts with a store which may be of another cluster is on probation: it exchanges
// entries only with members that have one of its IDs.
package origin

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// NewID returns a cluster ID. IDs sort by age.
func NewID(now time.Time, random uint64) string {
	return fmt.Sprintf("%011x-%016x", max(0, now.UnixMilli()), random)
}

// birth returns the time of a cluster ID in Unix milliseconds, or 0.
func birth(id string) int64 {
	digits, _, _ := strings.Cut(id, "-")
	if millis, err := strconv.ParseInt(digits, 16, 64); err == nil {
		return millis
	}
	return 0
}

// Record is what a store saves about its cluster.
type Record struct {
	Name string   `json:"name,omitempty"`
	Keys []string `json:"keys,omitempty"` // fingerprints of the gossip keys
	// Seeds is the fingerprint of the configured seeds.
	Seeds string `json:"seeds,omitempty"`
	// EachSeed has the fingerprint of each of them.
	EachSeed []string `json:"each_seed,omitempty"`
	// Unmet lists the seeds at which the agent has never seen a member.
	Unmet []string `json:"unmet,omitempty"`
	// Shared means that the agent had a peer.
	Shared bool `json:"shared,omitempty"`
	// Renamed means that the entries are from an agent whose settings had changed.
	Renamed bool `json:"renamed,omitempty"`
	// Probation means that the saved members are not those with which the store was shared.
	Probation bool `json:"probation,omitempty"`
	// Target is the fingerprint of the other settings with which the agent has run since, on probation.
	Target string `json:"target,omitempty"`
	// Away is when the agent was last in its cluster, in Unix milliseconds, while it is on probation.
	Away int64 `json:"away,omitempty"`
	// Opened is the newest version from before Target.
	Opened uint64 `json:"opened,omitempty"`
}

// Settings returns the Record for a cluster name and gossip keys.
func Settings(name string, keys [][]byte) Record {
	r := Record{Name: name}
	for _, key := range keys {
		r.Keys = append(r.Keys, fingerprint("gossip store "+string(key)))
	}
	slices.Sort(r.Keys)
	return r
}

// WithSeeds returns the Record with the fingerprint of sorted seeds.
func (r Record) WithSeeds(seeds []string) Record {
	r.Seeds, r.EachSeed = fingerprint(strings.Join(seeds, "\n")), fingerprints(seeds)
	return r
}

func fingerprint(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}

// renamed reports whether agents with these settings could not talk to each other.
func (r Record) renamed(other Record) bool {
	common := slices.ContainsFunc(r.Keys, func(key string) bool { return slices.Contains(other.Keys, key) })
	return r.Name != other.Name || !common && len(r.Keys)+len(other.Keys) > 0
}

// Doubt is the reason for a probation.
type Doubt uint8

// The values are sent to other agents.
const (
	None      Doubt = iota
	Restarted       // with a shared store
	Renamed         // the cluster name or all keys have changed
)

// probation is how long agents on probation must be together to count as a cluster of their own.
func (d Doubt) probation() time.Duration {
	if d == Renamed {
		return 10 * time.Minute
	}
	return time.Minute
}

// Claim is what an agent reports about its store.
type Claim struct {
	IDs    []string `json:",omitempty"` // the first MaxIDs; none if the store is blank
	Doubt  Doubt    `json:",omitzero"`
	Shared bool     `json:",omitzero"`
	// Loading means that the store may soon get the entries of another member.
	Loading bool `json:",omitzero"`
	// Established means that the agent has had peers for EstablishedAfter.
	Established bool `json:",omitzero"`
	// Newcomer means that the agent has never had a peer, and has now reached the seeds of its last run.
	Newcomer bool `json:",omitzero"`
	// Related, in an answer, means that the store has an ID of the question.
	Related bool `json:",omitzero"`
	// Inherited means that the agent is on the probation of another one.
	Inherited bool `json:",omitzero"`
	// Rooted means that the agent is on probation, but has kept its seeds.
	Rooted bool `json:",omitzero"`
	// Seeds, in a question, are the fingerprints of up to MaxIDs seeds that the agent has met and kept.
	Seeds []string `json:",omitempty"`
	// Seeking, in an answer, means that the agent has one of those seeds.
	Seeking bool `json:",omitzero"`
	// Former is the fingerprint of the name and keys of the last run, if they have changed.
	Former string `json:",omitempty"`
	// Familiar means that the agent has the seeds of its last run, and knows no other members than then.
	Familiar bool `json:"-"`
}

// Foreign reports whether an answer is from an agent with another store.
func (c Claim) Foreign() bool { return !c.Related && len(c.IDs) > 0 }

const (
	// MaxIDs limits the size of a Claim.
	MaxIDs = 16
	// EstablishedAfter is the age from which a cluster without entries takes none from a renamed host.
	EstablishedAfter = time.Minute
)

// Verdict is what an agent does after it has met another one.
type Verdict uint8

const (
	// Share means that the agents exchange entries. An agent on probation adds the other's first ID.
	Share Verdict = iota
	// Home means that this agent is in the cluster of its store. Its probation ends.
	Home
	// Yield means that this agent sets its store aside, and takes that of the other one.
	Yield
	// Stranger means that the stores are of different clusters, and it is open which one yields.
	Stranger
	// Later means that the other agent cannot answer yet.
	Later
)

// meet decides for one of two agents. joined means that this agent has asked to join others.
func meet(mine, theirs Claim, related, joined bool) Verdict {
	blank := len(theirs.IDs) == 0
	switch {
	case mine.Doubt == None:
		return Share
	case related && theirs.Doubt == None:
		return Home
	case related:
		return Share
	case mine.Newcomer, theirs.Newcomer && theirs.Doubt != None:
		return Share
	case blank && theirs.Loading:
		return Later
	case blank && (theirs.Seeking || mine.Inherited && mine.Established): // it waited for this cluster, or this agent did
		return Share
	case blank && theirs.Established && mine.Doubt == Renamed:
		return Yield
	case blank:
		return Share
	case theirs.Doubt != None && !mine.Shared && !theirs.Shared: // both were written to before they first met
		return Share
	case theirs.Doubt != None:
		return Stranger
	case mine.Doubt == Restarted && !theirs.Shared && !joined: // a new host joins the last one of a cluster
		return Home
	}
	return Yield
}

// Guard is the probation of one agent. The zero Guard has none.
type Guard struct {
	doubt    Doubt
	record   Record // while there is a doubt, that of the last run
	newcomer bool   // see Claim
	former   string // see Claim; it outlasts the probation
	// sharedWithSaved means that the saved members are those with which the store was shared.
	sharedWithSaved bool
	since           time.Time
	met             map[string]contact
}

type contact struct {
	stranger bool
	id       string // its first cluster ID
	renamed  bool
	own      bool // it has this store from its last run
	rooted   bool // Claim.Rooted; or it has no store of its own, but this agent's seeds
}

// Start returns the Guard for a saved store with a cluster ID. hasMembers means that the agent knows
// members of its last run; it does not after a leave.
func Start(saved, settings Record, hasMembers bool) Guard {
	g := Guard{record: saved, met: map[string]contact{}}
	switch {
	case saved.Renamed || saved.renamed(settings):
		g.doubt = Renamed
	case saved.Shared:
		g.doubt = Restarted
	default:
		return Guard{}
	}
	if g.doubt == Renamed && !saved.Renamed {
		g.former = fingerprint(fmt.Sprintf("%q %q", saved.Name, saved.Keys))
	}
	g.sharedWithSaved = !saved.Probation && hasMembers
	g.record.Probation = !g.sharedWithSaved || g.doubt == Renamed
	return g
}

// Open returns the version after which the agent's own writes are meant for the cluster that it is
// about to meet. That is the newest one, unless earlier runs already had the same new settings.
func (g *Guard) Open(settings Record, newest uint64) uint64 {
	r := &g.record
	if g.doubt == None || !r.renamed(settings) && r.Seeds == settings.Seeds {
		r.Target, r.Opened = "", 0
		return newest
	}
	if target := fingerprint(fmt.Sprintf("%q %q %q", settings.Name, settings.Keys, settings.Seeds)); r.Target != target {
		r.Target, r.Opened = target, newest
	}
	return r.Opened
}

// Doubt returns None unless the agent is on probation.
func (g *Guard) Doubt() Doubt { return g.doubt }

// Shared reports whether the agent had a peer, apart from those during its probation.
func (g *Guard) Shared() bool { return g.record.Shared }

// HasPeer notes that the agent is not alone.
func (g *Guard) HasPeer() { g.record.Shared = g.record.Shared || g.doubt == None }

// Record returns what to save.
func (g *Guard) Record(settings Record) Record {
	if g.doubt != None {
		return g.record
	}
	settings.Shared = g.record.Shared
	return settings
}

// End ends the probation.
func (g *Guard) End() { *g = Guard{record: Record{Shared: true}, former: g.former} }

// Replaced ends the probation of a store that was set aside.
func (g *Guard) Replaced() { *g = Guard{record: Record{Shared: true}} }

// Former is Claim.Former.
func (g *Guard) Former() string { return g.former }

// RenamedWith reports whether this agent is on probation, and another one has had the same change of
// name or keys. If they were members or seeds of each other, only time has kept their stores apart.
func (g *Guard) RenamedWith(theirs Claim) bool {
	return g.doubt == Renamed && g.former != "" && g.former == theirs.Former
}

// Recognise ends the probation if most live members have the names and addresses of the last run. Then
// the cluster is the same, even if they have all lost their stores.
func (g *Guard) Recognise(remembered, alive int) {
	if g.doubt != None && !g.record.Probation && 2*remembered > alive {
		g.End()
	}
}

// Awaited returns the seeds that the agent had in its last run too, but has never met. If a member is
// there, call Arrive. After a new name or key, the seeds of a shared store prove nothing: only the old
// name or key may have kept them apart.
func (g *Guard) Awaited(seeds []string) []string {
	if g.doubt == None || g.newcomer || g.doubt == Renamed && g.record.Shared {
		return nil
	}
	return g.Unmet(seeds)
}

// Unmet returns those of the seeds that the agent has never met before its probation.
func (g *Guard) Unmet(seeds []string) []string {
	return slices.DeleteFunc(slices.Clone(g.record.Unmet), func(seed string) bool { return !slices.Contains(seeds, seed) })
}

// Arrive notes a member at an awaited seed. The host has not moved, and the two would have merged
// without the restart. After a new name or key the probation continues, because the others may be on
// probation, too, and would yield to a store that is not.
func (g *Guard) Arrive() {
	if g.doubt == Renamed {
		g.newcomer = true
	} else {
		g.End()
	}
}

// Newcomer is Claim.Newcomer.
func (g *Guard) Newcomer() bool { return g.newcomer }

// Inherit puts an agent with a blank store on the probation of another one, if it will get that one's
// entries. Otherwise it would pass them on to a cluster that they do not belong to.
func (g *Guard) Inherit(settings Record, mine, theirs Claim) {
	if len(mine.IDs) == 0 && len(theirs.IDs) > 0 && theirs.Doubt != None && meet(theirs, mine, false, true) == Share {
		record := Record{Shared: theirs.Shared, Renamed: theirs.Doubt == Renamed, Probation: true}
		record.Name, record.Keys = settings.Name, settings.Keys
		*g = Guard{doubt: theirs.Doubt, record: record, met: map[string]contact{}}
	}
}

// Meet records the claim of a member. After Yield, the caller replaces the store and calls Replaced.
func (g *Guard) Meet(now time.Time, member string, mine, theirs Claim, related, joined bool) Verdict {
	verdict := meet(mine, theirs, related, joined)
	if verdict == Yield && len(theirs.IDs) > 0 && !theirs.Shared { // one new host does not replace a cluster
		if mine.Loading || theirs.Loading {
			verdict = Later
		} else if g.hasCompany(member) || mine.Familiar && g.sharedWithSaved {
			verdict = Home
		}
	}
	switch {
	case g.doubt == None, verdict == Later:
	case verdict == Home:
		g.End()
	case verdict == Share:
		own := related && !theirs.Inherited
		rooted := own && theirs.Rooted || !own && (theirs.Seeking || g.met[member].rooted)
		g.met[member], g.since = contact{renamed: theirs.Doubt == Renamed, own: own, rooted: rooted}, cmp.Or(g.since, now)
	case verdict == Stranger:
		g.met[member], g.since = contact{stranger: true, id: theirs.IDs[0], renamed: theirs.Doubt == Renamed}, cmp.Or(g.since, now)
		g.record.Probation = true
	default:
		delete(g.met, member)
		g.record.Probation = true
	}
	return verdict
}

// Company reports whether the agent shares its store with a member, and whether it has met a stranger.
func (g *Guard) Company() (shared, contested bool) {
	for _, c := range g.met {
		shared, contested = shared || !c.stranger, contested || c.stranger
	}
	return shared, contested
}

// hasCompany reports whether the agent shares its store with a member besides this one.
func (g *Guard) hasCompany(besides string) bool {
	for member, c := range g.met {
		if member != besides && !c.stranger {
			return true
		}
	}
	return false
}

// Outnumbered reports whether the store of strangers is more likely that of the cluster. Of equal
// groups, the one that already had this name and key prevails, and else the one with the older ID.
func (g *Guard) Outnumbered(id string) bool {
	lead, older, weKept, theyKept := 1, false, g.doubt != Renamed, false
	for _, c := range g.met {
		if c.stranger {
			lead, older, theyKept = lead-1, older || c.id < id, theyKept || !c.renamed
		} else {
			lead, weKept = lead+1, weKept || !c.renamed
		}
	}
	switch {
	case lead != 0:
		return lead < 0
	case weKept != theyKept:
		return theyKept
	}
	return older
}

// Tick ends a probation that has lasted long enough in the company of others. It ends sooner if a
// stranger waits for that.
func (g *Guard) Tick(now time.Time, id string, alive func(member string) bool) {
	probation := g.doubt.probation()
	for member, c := range g.met {
		if !alive(member) {
			delete(g.met, member)
		} else if c.stranger {
			probation = Restarted.probation()
		}
	}
	if len(g.met) == 0 {
		g.since = time.Time{}
	} else if now.Sub(g.since) >= probation && !g.Outnumbered(id) {
		g.End()
	}
}
