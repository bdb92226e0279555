package entries

import (
	"cmp"
	"slices"

	"github.com/gossip/gossip/agent/internal/entries/origin"
	"github.com/gossip/gossip/agent/internal/view"
)

// atHome reports whether the store is known to belong to this cluster.
func (s *Store) atHome() bool {
	p := &s.probation
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.guard.Doubt() != origin.None {
		alive := s.livePeers()
		remembered, _ := s.cfg.Identity.Remembered(alive)
		p.guard.Recognise(len(remembered), len(alive))
		if awaited := p.guard.Awaited(s.cfg.Identity.Seeds()); len(awaited) > 0 {
			slices.Sort(remembered)
			others := slices.DeleteFunc(alive, func(m *view.Member) bool {
				_, found := slices.BinarySearch(remembered, m.Name)
				return found && p.guard.Shared() // otherwise it knew the member, but has not exchanged entries
			})
			if len(s.cfg.Identity.Unmet(awaited, others)) < len(awaited) {
				p.guard.Arrive()
			}
		}
	}
	return p.guard.Doubt() == origin.None
}

// findsHome asks other members before a stranger decides. If they show that this host has not moved,
// the stranger is new here, or was joined to this cluster. After an error, that is still open.
func (s *Store) findsHome(member string, mine, stranger origin.Claim) (home bool, err error) {
	for _, name := range s.relatives() {
		if theirs, err := s.askClaim(name, mine); err == nil && theirs.Related && theirs.Doubt == origin.None {
			s.probation.mu.Lock()
			defer s.probation.mu.Unlock()
			return s.meet(name, mine, theirs, true) == origin.Home, nil
		}
	}
	if stranger.Seeking {
		if err := s.cfg.Network.FetchMembers(s.life, member); err != nil {
			return false, err
		}
		stranger.Seeking = s.allSeek(mine)
		s.probation.mu.Lock()
		s.probation.guard.Reclaim(stranger)
		s.probation.mu.Unlock()
	}
	err = s.followSeeds(&stranger)
	return s.atHome(), err
}

// relatives returns a few members of the last run, or else some with which the agent shares its store.
func (s *Store) relatives() []string {
	const asked = 3
	alive := slices.DeleteFunc(s.livePeers(), func(m *view.Member) bool { return !m.RunsGossip() })
	names, _ := s.cfg.Identity.Remembered(alive)
	s.probation.mu.Lock()
	defer s.probation.mu.Unlock()
	for _, m := range alive {
		if len(names) < asked && s.probation.guard.Knows(m.Name) && !slices.Contains(names, m.Name) {
			names = append(names, m.Name)
		}
	}
	return names[:min(len(names), asked)]
}

// allSeek reports whether a sample of the strangers has this agent's seeds. A single one may have moved
// before this host, and kept them.
func (s *Store) allSeek(mine origin.Claim) bool {
	const asked = 32
	s.probation.mu.Lock()
	others := s.cfg.View.Roster().RandomPeers(asked, func(m *view.Member) bool {
		return m.RunsGossip() && !s.probation.guard.Knows(m.Name)
	})
	s.probation.mu.Unlock()
	return !slices.ContainsFunc(others, func(m *view.Member) bool {
		theirs, err := s.askClaim(m.Name, mine)
		return err == nil && theirs.Foreign() && !theirs.Seeking
	})
}

// followSeeds applies origin.Guard.Follow. With a stranger, it first asks the members at the seeds.
func (s *Store) followSeeds(stranger *origin.Claim) (failed error) {
	if s.atHome() {
		return nil
	}
	s.probation.mu.Lock()
	mine, sets := s.question(), s.probation.guard.Witnesses(s.settings(), s.cfg.Identity.Seeds())
	s.probation.mu.Unlock()
	for _, witnesses := range sets {
		if !s.atHome() {
			failed = cmp.Or(s.follow(witnesses, mine, stranger), failed)
		}
	}
	return failed
}

func (s *Store) follow(witnesses origin.Witnesses, mine origin.Claim, stranger *origin.Claim) (failed error) {
	p := &s.probation
	var leads origin.Leads
	leads.Members, leads.Down, leads.Unknown = s.cfg.Identity.Follow(s.life, witnesses.Seeds)
	for i := 0; stranger != nil && i < len(leads.Members); i++ {
		theirs, err := s.askClaim(leads.Members[i], mine)
		if err != nil {
			failed = err
			continue
		}
		if theirs.Foreign() {
			return nil
		}
		p.mu.Lock()
		s.meet(leads.Members[i], mine, theirs, theirs.Related)
		p.mu.Unlock()
	}
	if failed == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.guard.Follow(s.settings(), witnesses, leads, stranger)
	}
	return failed
}

// wasExpected reports whether a member is one of the last run, or has come with a seed that the agent
// had never met. The caller holds probation.mu.
func (s *Store) wasExpected(member string) bool {
	members := s.cfg.View.Load().Members
	remembered, _ := s.cfg.Identity.Remembered(members)
	unmet := s.probation.guard.Unmet(s.cfg.Identity.Seeds())
	return slices.Contains(remembered, member) || len(s.cfg.Identity.Unmet(unmet, members)) < len(unmet)
}

func (s *Store) livePeers() []*view.Member {
	return slices.DeleteFunc(slices.Clone(s.cfg.View.Load().Members), func(m *view.Member) bool {
		return m.Status != view.StatusAlive || m.Name == s.cfg.Self
	})
}
