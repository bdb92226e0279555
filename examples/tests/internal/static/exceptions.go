package static

import (
	"slices"
	"time"
)

// The times of docs/guarantees.md.
const (
	// Change is the bound in which a result of a check, or an agent that has started, shows everywhere.
	Change = 10 * time.Second
	// Rejoin is the bound in which members list each other again.
	Rejoin = 35 * time.Second
	// Hold is the default of dns_stale_limit.
	Hold = 5 * time.Minute
	// Forget replaces the day of reconnect_timeout.
	Forget = 30 * time.Second
)

// exception is a situation in which gossip may be worse than its twin. docs/guarantees.md has each
// under its name, with the reason.
type exception struct {
	name string
	rows []Row
	// writes is set if it also excuses lost writes.
	writes bool
	// applies gets each episode with each other one. A fault that is alone gets an empty other one.
	applies func(q Request, e, other Episode) bool
}

func (x exception) covers(row Row, q Request, episodes []Episode) bool {
	if !slices.Contains(x.rows, row) || q.Lost && !x.writes {
		return false
	}
	for i, e := range episodes {
		for j, other := range episodes {
			if i == j {
				other = Episode{}
			}
			if x.applies(q, e, other) {
				return true
			}
		}
	}
	return false
}

var exceptions = []exception{
	{name: "No local agent", rows: []Row{Service, Database}, applies: func(q Request, e, _ Episode) bool {
		return e.is(NoAgent) && e.hits(Edge) && e.during(q, 0, Change)
	}},
}
