package state

import "github.com/gossip/gossip/agent/internal/wire/lamport"

// StatusTime returns the time of the newest intent of a member.
func (s *State) StatusTime(name string) lamport.Time { return s.members.byName[name].statusTime }
