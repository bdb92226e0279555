package origin

import "slices"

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

// keptSeeds reports whether the seeds do not suggest a move. A moved host gets new seeds in place of old
// ones, or with a new name or key. Seeds that are only added join two clusters, as in any restart.
func (g *Guard) keptSeeds(settings Record) bool {
	lacks := func(a, b []string) bool {
		return slices.ContainsFunc(b, func(seed string) bool { return !slices.Contains(a, seed) })
	}
	before, now := g.record.EachSeed, settings.EachSeed
	return !lacks(before, now) || g.doubt == Restarted && len(before) > 0 && !lacks(now, before)
}

// Inherited is Claim.Inherited.
func (g *Guard) Inherited() bool { return g.doubt != None && g.record.Seeds == "" }

// Rooted is Claim.Rooted.
func (g *Guard) Rooted(settings Record) bool {
	return g.doubt != None && !g.Inherited() && g.keptSeeds(settings)
}

// Witnesses returns the seeds that can show that the host has not moved. known means that these are
// only those which it has met in its last run. Otherwise they are all.
func (g *Guard) Witnesses(settings Record, seeds []string) (witnesses []string, known bool) {
	switch {
	case g.doubt == None, g.Inherited():
		return nil, false
	case !g.keptSeeds(settings), g.doubt == Renamed && len(g.Unmet(seeds)) > 0: // only the old name may have kept it from them
		return seeds, false
	}
	return slices.DeleteFunc(slices.Clone(seeds), func(seed string) bool {
		return !slices.Contains(g.record.EachSeed, fingerprint(seed)) || slices.Contains(g.record.Unmet, seed)
	}), true
}

// Seek returns Claim.Seeds.
func (g *Guard) Seek(settings Record, seeds []string) []string {
	witnesses, _ := g.Witnesses(settings, seeds)
	return fingerprints(witnesses[:min(len(witnesses), MaxIDs)])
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

// Follow ends the probation if the witnesses lead to no other store, and show that the host has not
// moved. stranger is the answer of a member with another store, or nil.
//
// After a new name or key, only a stranger with the same seeds proves that. Any other one may be of the
// cluster whose name or key this is.
func (g *Guard) Follow(settings Record, witnesses Leads, known bool, stranger *Claim) {
	rooted, enclosed := false, len(witnesses.Members) > 0 && !witnesses.Down
	for _, member := range witnesses.Members {
		if !g.Knows(member) {
			return
		}
		rooted, enclosed = rooted || g.met[member].rooted, enclosed && g.met[member].own
	}
	switch {
	case witnesses.Unknown:
	case stranger != nil && stranger.Seeking && (known || enclosed):
		g.End()
	case g.doubt == Restarted && known && rooted && (stranger != nil || !witnesses.Down):
		g.End()
	case g.doubt == Renamed && enclosed: // the next start is an ordinary one
		g.record = settings
		g.record.Shared, g.record.Probation = true, true
	}
}
