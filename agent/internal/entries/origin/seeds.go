package origin

import (
	"slices"
	"time"
)

// A host moves only if something leads it to another cluster. After a leave, or while most members are
// down, the seeds of its last run are the only evidence that nothing has.

// Leads describes where some seeds lead now.
type Leads struct {
	Members []string // the live gossip agents at their addresses
	Down    bool     // nothing runs at some of the addresses
	Unknown bool     // a seed has no address, or one that answers is not that of a member
}

func fingerprints(seeds []string) []string {
	prints := make([]string, len(seeds))
	for i, seed := range seeds {
		prints[i] = fingerprint(seed)
	}
	return prints
}

// changes reports whether the settings have more seeds than a saved Record, and whether some are gone.
func (r Record) changes(settings Record) (added, dropped bool) {
	lacks := func(a, b []string) bool {
		return slices.ContainsFunc(b, func(seed string) bool { return !slices.Contains(a, seed) })
	}
	return lacks(r.EachSeed, settings.EachSeed), lacks(settings.EachSeed, r.EachSeed)
}

// Inherited is Claim.Inherited.
func (g *Guard) Inherited() bool { return g.doubt != None && g.record.Seeds == "" }

// Rooted is Claim.Rooted. A moved host gets seeds in place of others, or its first ones.
func (g *Guard) Rooted(settings Record) bool {
	added, dropped := g.record.changes(settings)
	return g.doubt != None && !g.Inherited() && (!added || !dropped && len(g.record.EachSeed) > 0)
}

// metSeeds returns those of the seeds that the agent has met before its probation, if it is rooted.
func (g *Guard) metSeeds(settings Record, seeds []string) []string {
	if !g.Rooted(settings) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(seeds), func(seed string) bool {
		return !slices.Contains(g.record.EachSeed, fingerprint(seed)) || slices.Contains(g.record.Unmet, seed)
	})
}

// Witnesses are seeds that can show that the host has not moved, if none has another store.
type Witnesses struct {
	Seeds []string
	// Met means that the agent has met them all before. Then it does not matter if some are down.
	Met bool
}

// Witnesses returns the sets of seeds to follow.
func (g *Guard) Witnesses(settings Record, seeds []string) []Witnesses {
	met := g.metSeeds(settings, seeds)
	switch {
	case len(met) == 0:
		return nil
	case len(met) == len(seeds):
		return []Witnesses{{seeds, true}}
	case g.doubt == Renamed: // only the old name may have kept the host from the others
		return []Witnesses{{seeds, false}}
	}
	return []Witnesses{{met, true}, {seeds, false}}
}

// Seek returns Claim.Seeds.
func (g *Guard) Seek(settings Record, seeds []string) []string {
	met := g.metSeeds(settings, seeds)
	return fingerprints(met[:min(len(met), MaxIDs)])
}

// Seeks is Claim.Seeking for an agent with these settings.
func (r Record) Seeks(question Claim) bool {
	return slices.ContainsFunc(question.Seeds, func(seed string) bool { return slices.Contains(r.EachSeed, seed) })
}

// Knows reports whether the agent shares its store with a member.
func (g *Guard) Knows(member string) bool {
	c, met := g.met[member]
	return met && !c.stranger
}

// Away notes when the agent was last in its cluster, unless an earlier start on probation has.
func (g *Guard) Away(since time.Time) {
	if g.doubt != None && g.record.Away == 0 {
		g.record.Away = since.UnixMilli()
	}
}

// Reclaim ends the probation if strangers with this agent's seeds got their first entry while it was
// away. They are its own cluster, which has formed again without it.
func (g *Guard) Reclaim(stranger Claim) {
	if stranger.Seeking && g.record.Away > 0 && birth(stranger.IDs[0]) > g.record.Away {
		g.End()
	}
}

// Follow ends the probation if witnesses lead to no other store, and show that the host has not
// moved. stranger is the answer of a member with another store, or nil.
//
// After a new name or key, only strangers with the same seeds prove that. Others may be the cluster
// whose name or key this is. So may those at an added seed.
func (g *Guard) Follow(settings Record, w Witnesses, leads Leads, stranger *Claim) {
	rooted, enclosed := false, len(leads.Members) > 0 && !leads.Down
	for _, member := range leads.Members {
		if !g.Knows(member) {
			return
		}
		rooted, enclosed = rooted || g.met[member].rooted, enclosed && g.met[member].own
	}
	added, _ := g.record.changes(settings)
	switch {
	case leads.Unknown, !w.Met && !enclosed:
	case stranger != nil && stranger.Seeking:
		g.End()
	case g.doubt == Restarted && rooted && (!w.Met || !added && (stranger != nil || !leads.Down)):
		g.End()
	case g.doubt == Renamed && enclosed: // the next start is an ordinary one
		settings.Shared, settings.Probation, settings.Away = true, true, g.record.Away
		g.record = settings
	}
}
