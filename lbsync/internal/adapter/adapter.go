// Package adapter defines the interface between gossip-lbsync and the kinds of load balancers: packages
// haproxy, nginx, twemproxy, and generic for any program that reads files. An adapter formats the
// files, checks them, reads and changes the running load balancer, and reloads it. It does not decide
// which servers there are, when to reload, or when to try again.
//
// Package apply calls an adapter whenever something may have changed, and once per resync interval:
//
//	Render            the content of the files; it depends on the pools only
//	Check             if the files differ: check the new files before they are installed
//	  (package apply keeps backups and renames the files)
//	CheckInstalled    if the files changed; on an error, the old files are restored
//	Read              the state of the running load balancer
//	Plan              the commands that lead from there to the pools, or why a reload is required
//	Apply             send the commands
//	Reload            if the plan requires it and min_interval allows it; on an error, the old files are restored
//	Read, Plan        again: the target is in sync if nothing is left to do
//
// Package apply records what each process of the load balancer (Actual.Instance) has loaded. A reload
// is due if Plan requires it, or if that process may not have loaded the current files. If Traits.Runtime
// is set, only Rendered.Structure must be loaded, and otherwise the whole content.
//
// Pools contain the servers in the states [pool.Probation], [pool.Active], [pool.Suspect] and
// [pool.Draining]. The first three get traffic, and an adapter treats them alike. A draining server gets
// no new connections. If the load balancer has other servers in a managed pool, the adapter removes them:
// it stops their traffic and deletes them. If a server still has connections, it leaves it in maintenance
// and reports it in Plan.Remains.
//
// The methods of an adapter are not called concurrently, but targets work in parallel. Each method
// respects its context and time limits. Errors are one line with the object, the cause and the next step;
// command.Reason shortens the output of programs.
package adapter

import (
	"context"
	"maps"
	"net/netip"
	"reflect"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// Pools are the input of a target.
type Pools struct {
	Services Services
	Node     pool.Node
	// Entries are the entries of the key-value store that templates read (Traits.Entries), sorted by
	// key.
	Entries []api.Entry
}

// Equal reports whether both give the same files and plans.
func (p Pools) Equal(o Pools) bool {
	sameServices := maps.EqualFunc(p.Services, o.Services, pool.Service.Equal)
	return sameServices && p.Node.Equal(o.Node) && reflect.DeepEqual(p.Entries, o.Entries)
}

// Services are the services of a target by name.
type Services map[string]pool.Service

// Unsteady returns the names of the services for which a decision waits for the load balancer.
func (s Services) Unsteady() (names []string) {
	for name, set := range s {
		if !set.Steady() {
			names = append(names, name)
		}
	}
	return names
}

// Adapter controls one load balancer.
type Adapter interface {
	// Traits returns constant properties of the load balancer and its configuration.
	Traits() Traits
	// Render returns the content of the files. It does no I/O.
	Render(Pools) (Rendered, error)
	// Check checks new files before they are installed. paths has one path for each file, in
	// order, in any directory.
	Check(ctx context.Context, paths []string, cause Cause) error
	// CheckInstalled checks the whole configuration with the new files.
	CheckInstalled(ctx context.Context, cause Cause) error
	// Read returns the state of the running load balancer. The error wraps reload.ErrNotRunning
	// if there is none.
	Read(ctx context.Context) (Actual, error)
	// Plan returns how to get from the actual state to the pools. It does no I/O.
	Plan(Pools, Actual) Plan
	// Apply sends commands in order and stops at the first error or unknown response. It calls
	// done after each.
	Apply(ctx context.Context, commands []Command, done func(Command, error)) error
	// Reload reloads or restarts the load balancer, and verifies it if possible. The error
	// wraps reload.ErrNotRunning if there is none.
	Reload(ctx context.Context, cause Cause) error
	// Lint returns advice about the configuration of the load balancer, such as a missing
	// `option redispatch`.
	Lint() []string
}

// Adopter is implemented by adapters that use the content of files that another program wrote.
type Adopter interface {
	// Adopt is called before Render with the content of files of which gossip-lbsync has no record.
	// An element of files is nil if that file does not exist.
	Adopt(ctx context.Context, files [][]byte, pools Pools)
	// Replace returns why the rendered files must not replace files that another program wrote.
	Replace(files, rendered [][]byte) error
}

// SecretKeeper is implemented by adapters whose files can have passwords.
type SecretKeeper interface {
	// CheckSecrets returns an error if writing the rendered files would disclose a password.
	CheckSecrets(files, rendered [][]byte) error
}

// PartialReader is implemented by adapters whose Read gets slower with each server.
type PartialReader interface {
	// ReadPart is Read for a part of the pools. It also reads each pool for which Plan has not found
	// that it is as last rendered, and so all pools of a new process. Plan covers only the pools that
	// were read.
	ReadPart(context.Context, Part) (Actual, error)
}

// Bypasser is implemented by adapters that can keep new clients away from a server for a moment.
type Bypasser interface {
	// Bypassable returns the services for which that harms no client if it turns out to be a mistake.
	// So the change must be quick to undo, and must move no client that belongs to one server. Only
	// these services have pool.Service.Bypassed in the pools. Do not modify the result.
	Bypassable() map[string]bool
}

// Reconfigurer is implemented by adapters that depend on the routes of their target.
type Reconfigurer interface {
	// SetConfig replaces the target by one that differs only in what config.Config.Expand adds.
	SetConfig(config.Target)
}

// Part selects what ReadPart reads.
type Part struct {
	Services []string // their pools are read completely
	// Unhealthy adds each pool in which a server is down, or was at the last read. Guards need that.
	Unhealthy bool
	// Others adds the health and the counters of all other pools. Their sessions may be too few.
	Others bool
	// SkipIdle lets Others reuse the last read of a pool that has had no request since then.
	// It requires Unhealthy.
	SkipIdle bool
}

// Cause is passed to checks and commands in their environment.
type Cause struct {
	Hash   string // of the files, as in the status
	Reason string // for the reload, as a clause; empty for checks
}

// Traits are properties of a load balancer.
type Traits struct {
	// Reloads means that reload is configured. Without it, the program watches its files
	// itself.
	Reloads bool
	// Runtime means that servers can be changed without a reload. Without it, Read returns at
	// most Instance, Started and OldWorkers, and Plan returns nothing.
	Runtime bool
	// Disruptive is the effect of a reload on clients, such as "cuts all client connections";
	// empty if there is none. Such a reload is a restart: if it fails, nothing may be running.
	Disruptive string
	// Probe is the interval to call Read to detect a new Instance; 0 disables it.
	Probe time.Duration
	// Entries are the beginnings of the keys that the templates read from the key-value store.
	Entries []string
	// Reads are what the templates use of these entries. The token must allow all of it.
	Reads []Read
}

// Read is a key that a template reads, or the beginning of such keys.
type Read struct {
	Key    string
	Prefix bool
}

// Rendered is the content of a target's files.
type Rendered struct {
	Files [][]byte // in the order of config.Target.Files
	// Structure is a hash or the text of everything that requires a reload: the files without
	// the lines of managed servers. Only used with Traits.Runtime.
	Structure string
}

// Actual is the state of a running load balancer.
type Actual struct {
	// Instance identifies the process that loaded the files, such as "PID@START"; empty if
	// unknown.
	Instance string
	// Started is not later than when the Instance read its files; zero if unknown.
	Started time.Time
	// Unread says that the load balancer does not use the file of the target, and what to do;
	// otherwise empty.
	Unread string
	// Exposed warns that all users can read a password in the file; otherwise it is empty. The text
	// is a sentence without its subject.
	Exposed string
	// OldWorkers is the number of processes that finish old connections after a reload.
	OldWorkers int
	// OldPIDs are their process IDs; nil unless all are known on this host.
	OldPIDs []int
	// OldPeers are the addresses to which they are connected; nil if unknown. That is costly to find,
	// so the caller adds it while an update waits.
	OldPeers map[netip.AddrPort]bool
	// Closed has, by service, the fenced addresses to which no worker has a session of TCP or gRPC.
	Closed map[string][]netip.AddrPort
	// Version of the load balancer; empty if unknown.
	Version string
	// Servers are the servers of managed pools, sorted by pool and name.
	Servers []ActualServer
	// Skipped are the services that ReadPart has not read. Their Servers are from an earlier read of
	// this process.
	Skipped map[string]bool
	// Idle are services that have had no request since they were last read; see Part.SkipIdle.
	Idle map[string]bool
	// Sticky are the services whose draining servers keep their clients, if Servers cannot show that.
	Sticky []string
	// Detail is private data of the adapter, which Read passes to Plan.
	Detail any
}

// Health is the result of the health checks of a load balancer.
type Health string

// Values of Health.
const (
	HealthUnknown Health = ""     // no checks, or no result yet
	Up            Health = "up"   // passes its checks
	Down          Health = "down" // fails its checks, or is on probation
)

// ActualServer is a server of the running load balancer.
type ActualServer struct {
	Pool     string // backend, upstream
	Service  string // that the pool uses
	Name     string // of the member, also if the load balancer has another name for it
	Addr     netip.Addr
	Port     uint16
	Weight   int
	Health   Health
	Failing  bool // Down because its last check failed, not because it is on probation
	Slow     bool // its check passes, but took longer to connect than requests may
	Draining bool // gets no new connections
	Out      bool // in maintenance
	Unused   bool // its template disables it or gives it the weight 0, although it may get traffic
	// Sessions is the number of open sessions; -1 if unknown. With a cookie or a stick table,
	// clients may return to a server without sessions.
	Sessions int
	InFlight int           // sessions and queued requests now, also if Sessions is unknown
	Found    string        // result of the last check
	For      time.Duration // since the last change of Health
	Counters Counters
}

// Counters are the statistics of an HTTP server since the load balancer has added it. The zero value
// means that it has none.
type Counters struct {
	// ID identifies the counters within a process of the load balancer. If Shared is set, they
	// include the counts of servers that had the ID before.
	ID     string
	Shared bool

	Assigned int64 // requests that were assigned to the server, with retries
	Attempts int64 // those of them that have ended
	Retried  int64 // attempts that were repeated, so that the client did not notice
	Answered int64 // attempts with a response
	Interim  int64 // responses with a status 1xx; an upgrade gets no other
	Failed   int64 // responses with a status 5xx
	Refused  int64 // requests that have failed because there was no connection
	// Faults are errors while a response was awaited or read. One request may count twice.
	Faults int64
	// Aborts are transfers that the client or the server has broken off. Faults may include them.
	Aborts int64
	// Abandoned are the Aborts by clients.
	Abandoned int64
	// Unanswered is a lower bound for the attempts that have ended without a response, a refusal or
	// a retry. Open counts the attempts in progress. Unanswered falls while open attempts already
	// have a response, as streams do.
	Unanswered, Open int64
}

// Plan describes how to get from the actual to the desired state.
type Plan struct {
	Commands []Command // in order
	// Reload is why a reload is required, such as "backend web is new"; empty if it is not. The
	// commands are sent in any case.
	Reload string
	// Remains lists what is not possible yet, such as "web/a: 3 sessions". The target is in
	// sync nevertheless.
	Remains []string
	// Again is when to try again because of Remains; 0 means not at all.
	Again time.Duration
}

// Empty reports whether there is nothing to do.
func (p Plan) Empty() bool { return len(p.Commands) == 0 && p.Reload == "" }

// Command is a change at runtime. Verb is a metric label: "add", "remove", "weight", "drain" or "route".
type Command struct {
	Verb   string
	Pool   string
	Server string // the name in the load balancer
	Text   string // the command for logs; has no secrets
	Detail any    // private data of the adapter, which Plan passes to Apply
}

// Memory stores a value of an adapter in the state directory, such as the assignment of slots.
type Memory interface {
	// Load fills v and returns false if nothing was saved.
	Load(v any) (bool, error)
	Save(v any) error
}
