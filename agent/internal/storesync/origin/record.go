package origin

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

func fingerprint(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}

// Credentials keep clusters apart.
type Credentials struct {
	Name string   `json:"name,omitempty"`
	Keys []string `json:"keys,omitempty"` // fingerprints of the gossip keys, sorted
}

// differ reports whether agents with these credentials refuse each other.
func (c Credentials) differ(other Credentials) bool {
	if c.Name != other.Name {
		return true
	}
	encrypted := len(c.Keys)+len(other.Keys) > 0
	return encrypted && firstCommon(c.Keys, other.Keys) == ""
}

// Settings are those of an agent that describe its cluster.
type Settings struct {
	Credentials
	seeds []string
	self  string
}

// NewSettings returns the Settings for sorted seeds. self is the address of the agent, spelt like them.
func NewSettings(name string, keys [][]byte, seeds []string, self string) Settings {
	s := Settings{Credentials: Credentials{Name: name}, seeds: seeds, self: self}
	for _, key := range keys {
		s.Keys = append(s.Keys, fingerprint("gossip store "+string(key)))
	}
	slices.Sort(s.Keys)
	return s
}

// HasSeeds reports whether any seed is configured.
func (s Settings) HasSeeds() bool { return len(s.seeds) > 0 }

// InheritedBirth is the birth of a store of version 0.2.0, whose settings are not known.
const InheritedBirth = "inherited"

// Birth is what a new store saves with its ID: fingerprints of the name, keys and seeds. There are
// two, because the seeds of a host may omit the host itself. Without a name and a key it is empty:
// equal seeds alone do not identify a cluster.
func (s Settings) Birth() string {
	if s.Name == "" && len(s.Keys) == 0 {
		return ""
	}

	withSelf := append(slices.Clone(s.seeds), s.self)
	slices.Sort(withSelf)
	withSelf = slices.Compact(withSelf)
	of := func(seeds []string) string { return fingerprint(fmt.Sprintf("%q %q %q", s.Name, s.Keys, seeds)) }
	return of(s.seeds) + " " + of(withSelf)
}

// Origins returns the fingerprints of these settings that are also among the births of a store's
// IDs. The result is Claim.Origins.
func (s Settings) Origins(births []string) []string {
	born := strings.Fields(strings.Join(births, " "))
	return slices.DeleteFunc(strings.Fields(s.Birth()), func(one string) bool { return !slices.Contains(born, one) })
}

// Record is what a store saves besides its IDs.
type Record struct {
	// Credentials are those with which the store was last in its cluster.
	Credentials
	// Seeds is the fingerprint of the seeds with which the agent has last settled, and EachSeed has
	// that of each of them.
	Seeds    string   `json:"seeds,omitempty"`
	EachSeed []string `json:"each_seed,omitempty"`
	Shared   bool     `json:"shared,omitempty"` // see Claim
	// Marked means that the entries are from an agent whose store was renamed.
	Marked bool `json:"renamed,omitempty"`
	// Left has the credentials with which the operator ran `gossip leave`, until the agent has settled again.
	Left *Credentials `json:"left,omitempty"`
	// Returned means that the agent has started with these credentials since.
	Returned bool `json:"returned,omitempty"`
	// Full means that entries of other members did not fit into the store.
	Full bool `json:"full,omitempty"`
	// PartialSource means that the entries are from such a store.
	PartialSource bool `json:"partial_source,omitempty"`
	// Incomplete means that the store has never been complete.
	Incomplete bool `json:"incomplete,omitempty"`
}

// Renamed reports whether the store has come with another cluster name or key than these settings
// have.
func (r Record) Renamed(s Settings) bool { return r.Marked || r.differ(s.Credentials) }

// Reseeded reports whether the seeds have changed since the agent has last settled.
func (r Record) Reseeded(s Settings) bool { return r.Seeds != fingerprint(strings.Join(s.seeds, "\n")) }

// Moved reports whether the operator ran `gossip leave`, and then gave the host another name or key.
func (r Record) Moved(s Settings) bool {
	return r.Left != nil && !r.Returned && r.Left.differ(s.Credentials)
}

// Start returns the Record of an agent that starts. Only the start after a leave can declare a move.
func (r Record) Start(s Settings) Record {
	r.Returned = r.Left != nil && !r.Moved(s)
	return r
}

// Settle returns the Record of an agent whose seeds have no other store.
func (r Record) Settle(s Settings) Record {
	r.Seeds = fingerprint(strings.Join(s.seeds, "\n"))
	r.EachSeed = nil
	r.Left = nil
	r.Returned = false
	for _, seed := range s.seeds {
		r.EachSeed = append(r.EachSeed, fingerprint(seed))
	}
	return r
}

// Home returns the Record of a store that belongs to the cluster with these settings.
func (r Record) Home(s Settings) Record {
	r.Credentials = s.Credentials
	r.Marked = false
	return r
}
