// Package agentstatus turns the statistics of an agent into typed values. On the wire they are texts
// by section and key, as Serf's clients expect. A misspelled key compiles and reads as "", so only
// this package knows the keys.
package agentstatus

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// StatLevel is a key in the section "gossip". It is "discover" for a caller with that level, and
// otherwise absent.
const StatLevel = "client_level"

// Names of waits that clients act on.
const (
	WaitAcceptance = "acceptance" // a seed refuses the agent
	WaitFounding   = "founding"   // the agent has never had the entries of its cluster
)

// Status is what an agent reports about itself. A value that it does not report is the zero value.
type Status struct {
	Name      string
	Tags      map[string]string
	Encrypted bool
	Members   Members

	// Ready is what /readyz answers. Synced is weaker: the agent has the members and entries of its
	// cluster, but may be isolated or have a full store. A Serf agent is always both.
	Ready, Synced bool
	// Waits has the reasons why the agent is not ready, by name.
	Waits map[string]string
	// Alone is defined at [api.StatAlone].
	Alone bool

	// Gossip is false for a Serf agent, which reports none of the fields below. Serf closes the
	// connection on a command that it does not know.
	Gossip           bool
	Version          string
	Cluster          string
	Datacenter       string
	SupportsWatch    bool
	SupportsExternal bool

	Isolated     bool
	Evidence     string        // why the agent appears isolated
	SinceContact time.Duration // since the last contact with another member

	// Scope has the names that the caller may read, by kind: see [api.StatsScope].
	Scope map[string]string
	// DiscoverOnly lets a client omit the requests that the agent would refuse and log.
	DiscoverOnly bool

	Store Store
	DNS   DNS

	// Raw is for output that passes the statistics on unread.
	Raw api.Stats
}

// Members counts the members that an agent knows, including itself.
type Members struct {
	Total, Failed, Left int
}

// Store describes the entries of an agent.
type Store struct {
	ID          string
	Digest      string
	Entries     int
	Size, Limit int // bytes
}

// DNS describes the DNS server of an agent.
type DNS struct {
	Addr, Zone string
	WaitingFor string // the address that the server cannot open yet
}

// Source is a connection to an agent.
type Source interface {
	Stats(context.Context) (api.Stats, error)
}

// Read asks an agent for its status. After an error, the status is the zero value.
func Read(ctx context.Context, agent Source) (Status, error) {
	stats, err := agent.Stats(ctx)
	if err != nil {
		return Status{}, err
	}
	return Parse(stats), nil
}

// Parse reads the statistics of a gossip or Serf agent.
func Parse(stats api.Stats) Status {
	serf, gossip, view, kv, dns := stats["serf"], stats["gossip"], stats["view"], stats["kv"], stats["dns"]
	sinceContact, _ := time.ParseDuration(strings.TrimSuffix(view["last_contact"], " ago")) // or "never"
	s := Status{
		Name:      stats["agent"]["name"],
		Tags:      stats["tags"],
		Encrypted: serf["encrypted"] == "true",
		Members: Members{
			Total:  number(serf["members"]),
			Failed: number(serf["failed"]),
			Left:   number(serf["left"]),
		},
		Waits: stats[api.StatsWaits],

		Gossip:           gossip != nil || view != nil || kv != nil,
		Version:          gossip["version"],
		Cluster:          gossip["cluster"],
		Datacenter:       gossip[api.StatSites],
		SupportsWatch:    gossip[api.StatWatch] != "",
		SupportsExternal: gossip[api.StatExternal] != "",

		Isolated:     view["isolated"] == "true",
		Evidence:     view["evidence"],
		SinceContact: sinceContact,

		Scope:        stats[api.StatsScope],
		DiscoverOnly: gossip[StatLevel] == "discover",

		Store: Store{
			ID:      kv["store_id"],
			Digest:  kv["digest"],
			Entries: number(kv["entries"]),
			Size:    number(kv["size"]),
			Limit:   number(kv["limit"]),
		},
		DNS: DNS{Addr: dns["addr"], Zone: dns["zone"], WaitingFor: dns["waiting_for"]},
		Raw: stats,
	}

	// Each answer requires a positive statement, so that a missing key never reads as "ready". Serf
	// has no readiness. It is recognized by its own section without any of a gossip agent.
	isSerf := serf != nil && !s.Gossip
	s.Synced = isSerf || view["synced"] == "true"
	s.Ready = isSerf || view[api.StatReady] == "true" && len(s.Waits) == 0

	if alone, reported := gossip[api.StatAlone]; reported {
		s.Alone = alone == "true"
	} else {
		// Serf has no invitations. An encryption key is the closest sign that it is meant to join.
		s.Alone = s.Members.Total == 1 && !s.Encrypted
	}
	return s
}

// number returns 0 for a missing value.
func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}
