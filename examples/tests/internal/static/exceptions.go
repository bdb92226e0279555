package static

import (
	"slices"
	"time"
)

// The times of docs/reference/guarantees.md.
const (
	// Change is the bound in which a result of a check, or an agent that has started, shows everywhere.
	Change = 10 * time.Second
	// Rejoin is the bound in which members list each other again.
	Rejoin = 35 * time.Second
	// Hold is the default of dns_stale_limit.
	Hold = 5 * time.Minute
	// Forget replaces the day of reconnect_timeout.
	Forget = 30 * time.Second
	// shutdownTime is the longest drain of a shutdown, and the time in which containers stop.
	shutdownTime = 35 * time.Second
)

// exception is a situation in which gossip may be worse than its twin. docs/reference/guarantees.md has each
// under its name, with the reason. None excuses a lost write.
type exception struct {
	name string
	rows []Row
	// applies reports whether the fault e, together with other, excuses a request. It is called for
	// each ordered pair of faults, and for each fault alone, with an empty other.
	applies func(q Request, e, other Episode) bool
}

// covers reports whether the exception excuses a request through gossip during these faults.
func (x exception) covers(row Row, q Request, episodes []Episode) bool {
	if !slices.Contains(x.rows, row) || q.Lost {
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

var (
	byName = []Row{Service, Database, App, Job, Tag, Replica}
	// checked are the rows in which a failure takes an instance out at once. A ring keeps it.
	checked = []Row{HAProxy, Nginx, Primary, Service, Database, App, Job, Tag, Replica, TCP}
)

// stalled is no exception of the product. If the machine of the drill stalls, timeouts expire by chance.
var stalled = exception{
	name: "NOT JUDGED after a stall of the machine",
	rows: Rows,
	applies: func(q Request, e, _ Episode) bool {
		return e.is(Stall) && e.during(q, 0, Change)
	},
}

var exceptions = []exception{
	{
		name: "No local agent",
		rows: byName,
		applies: func(q Request, e, _ Episode) bool {
			return e.is(NoAgent) && e.hits(q.Resolver) && e.during(q, 0, Change)
		},
	},
	{
		name: "Unreachable host",
		rows: byName,
		applies: func(q Request, e, _ Episode) bool {
			onPath := q.Instance == "" || e.hits(q.Instance) || e.hits(q.Resolver)
			return e.is(Unreachable) && onPath && e.during(q, 0, 0)
		},
	},
	{
		name: "Name with a tag",
		rows: []Row{Tag},
		applies: func(q Request, e, _ Episode) bool {
			memberFailed := e.is(NoAgent|PortClosed|Delay) && e.during(q, 0, e.recovery())
			drained := e.is(Shutdown) && e.during(q, -shutdownTime, 0)
			return e.hits(q.Instance) && (memberFailed || drained)
		},
	},
	{
		name: "Connect timeout",
		rows: []Row{HAProxy, Nginx, Primary, App, TCP},
		applies: func(q Request, e, _ Episode) bool {
			return e.is(Unreachable) && e.during(q, 0, 0) && q.End-q.Start >= 2*time.Second
		},
	},
	{
		name: "Late return",
		rows: checked,
		applies: func(q Request, e, _ Episode) bool {
			return q.End >= e.Ending && e.is(Down|Unreachable) && e.during(q, 0, e.recovery())
		},
	},
	{
		name: "Unreported change",
		rows: checked,
		applies: func(q Request, e, other Episode) bool {
			// An instance recovers or becomes the primary, while e keeps that from being reported.
			changed := other.Ending
			if other.is(NewPrimary) {
				changed = other.Began
			}
			blocksReport := e.is(NoAgent|NoSync|PortClosed|FullDisk) && e.Began <= changed+Change
			afterChange := other.is(Down|Unreachable|Slow|NewPrimary) && q.End >= changed
			return blocksReport && afterChange && e.during(q, 0, e.recovery())
		},
	},
	{
		name: "Restart during timeouts",
		rows: checked,
		applies: func(q Request, e, other Episode) bool {
			restarted := func(host string) bool { return e.restartedBefore(q, host) }
			return other.is(Slow) && slices.ContainsFunc(other.Hosts, restarted) && other.during(q, 0, Change)
		},
	},
	{
		name: "No hold after a restart",
		rows: byName,
		applies: func(q Request, e, other Episode) bool {
			memberFailed := other.is(NoAgent|PortClosed) && other.during(q, 0, other.recovery())
			return e.restartedBefore(q, q.Resolver) && memberFailed
		},
	},
	{
		name: "Replaced instance",
		rows: []Row{TCP},
		applies: func(q Request, e, other Episode) bool {
			memberFailed := e.is(NoAgent|PortClosed|Delay) && e.during(q, 0, e.recovery())
			otherIsOut := other.is(Down|Unreachable|TakenOut) && other.during(q, 0, Change)
			return memberFailed && otherIsOut && !slices.Equal(e.Hosts, other.Hosts)
		},
	},
	{
		name: "Lost probe",
		rows: byName,
		applies: func(q Request, e, other Episode) bool {
			held := e.is(NoAgent|PortClosed|Delay) && e.during(q, 0, e.recovery())
			twoDelays := e.is(Delay) && other.is(Delay)
			slowProbe := other.is(PacketLoss) || twoDelays
			return held && slowProbe && q.End >= other.Began
		},
	},
	{
		name: "End of a hold",
		rows: checked,
		applies: func(q Request, e, _ Episode) bool {
			holdExpired := e.is(NoProof) && e.during(q, Hold, Rejoin)
			memberForgotten := e.is(Forgotten) && e.during(q, Forget, Rejoin)
			return holdExpired || memberForgotten
		},
	},
}
