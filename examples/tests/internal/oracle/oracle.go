// Package oracle judges all drills by one promise: an ordinary procedure either works, or stops and
// says so before harm is done. Harm is a lost or foreign entry, a handler that runs without a change,
// a split cluster, a failed request, or an overloaded host. For deploys, it is also a bad release
// beyond the first wave, a release that the operator has not asked for, too many restarts at once, or a
// false report.
// When hosts are lost, it is also a dead address, a missing one that works, or the wrong site.
//
// Its inputs are what the operator did, what a user can see, and the time. It does no I/O, and does
// not know which procedure runs.
package oracle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// The bounds of docs/reference/failures.md.
const (
	// Change is the time until a change shows on all agents.
	Change = 10 * time.Second
	// Rejoin is the time until a split has ended, and the change has spread.
	Rejoin = 35*time.Second + Change
	// NewAddress is the time until a member with a new address is accepted, and that has spread.
	NewAddress = 60*time.Second + Change

	// unsaved is how much an agent can forget when it is killed.
	unsaved = 10 * time.Second
	// failedGrace is how long gossip-lbsync keeps a failed member.
	failedGrace = 10 * time.Second
)

// Kind classifies a finding.
type Kind string

// The kinds of harm, and Stuck for a procedure that neither works nor names a remedy.
const (
	LostEntry     Kind = "lost entry"
	ForeignEntry  Kind = "foreign entry"
	NeedlessRun   Kind = "handler run without a change"
	SplitCluster  Kind = "split cluster"
	MixedClusters Kind = "mixed clusters"
	FailedRequest Kind = "failed request"
	Stuck         Kind = "stuck"
)

// Finding is a difference between the promise and what a user sees on a host.
type Finding struct {
	Kind Kind
	Host string
	Text string
}

func (f Finding) String() string { return fmt.Sprintf("%s: %s %s", f.Kind, f.Host, f.Text) }

func newFinding(kind Kind, host, format string, args ...any) *Finding {
	return &Finding{kind, host, fmt.Sprintf(format, args...)}
}

// Member is what the operator means a host to be.
type Member struct {
	Cluster, Name, Addr string
	Web                 bool // has an instance of the service web
}

// View is what an agent answers.
type View struct {
	Ready   bool
	Cause   string            // why the agent is not ready
	Entries map[string]string // nil after an error
	Alive   map[string]string // addresses of the live members, by name
	Web     []string          // addresses of the service web in DNS
}

// host is all that the oracle knows about one machine.
type host struct {
	Member
	presence
	running  bool
	view     View
	disk     disk
	program  program
	answered time.Time            // the last request that it served
	left     map[string]time.Time // when it left other clusters

	reconnected time.Time // when its network began to work, if it started behind a firewall
}

// Oracle judges one drill. Hosts have IDs that stay when their names change. Its methods may be
// called concurrently.
type Oracle struct {
	mu            sync.Mutex
	hosts         map[string]*host
	writeLogs     map[string]*writeLog
	localCluster  string // the cluster with the load balancer
	backupCluster string // the cluster to which it may fail over
	deploys       deploys
	losses        losses
	shares        shares
	outages       [][2]time.Time // from and until when requests may fail
	due           time.Time      // when the bounds of all steps so far have passed
}

// New returns an oracle for a fleet whose load balancer belongs to this cluster.
func New(balanced string) *Oracle {
	return &Oracle{
		hosts:        map[string]*host{},
		writeLogs:    map[string]*writeLog{},
		localCluster: balanced,
		deploys:      deploys{open: map[string]bool{}},
	}
}

func (o *Oracle) lock() (unlock func()) {
	o.mu.Lock()
	return o.mu.Unlock
}

func (o *Oracle) host(id string) *host {
	if o.hosts[id] == nil {
		o.hosts[id] = &host{
			presence: presence{dropped: map[string]bool{}},
			disk:     newDisk(),
			left:     map[string]time.Time{},
		}
	}
	return o.hosts[id]
}

// Started records that the agent of a host starts. With another cluster than before, the host moves.
func (o *Oracle) Started(id string, m Member, now time.Time) {
	defer o.lock()()
	h := o.host(id)
	if h.Cluster != "" && h.Cluster != m.Cluster {
		h.left[h.Cluster] = now
		h.disk = o.writeLog(h.Cluster).movedDisk()
	}

	o.extendDeadline(now.Add(Rejoin))
	// A known name with another address takes longer to be accepted.
	for _, other := range o.hosts {
		if other.Name == m.Name && other.Addr != m.Addr {
			o.extendDeadline(now.Add(NewAddress))
		}
	}

	h.startedAt = now
	h.wasReady = false
	h.joined = false
	h.seedless = false
	h.Member = m
	h.running = true
	h.view = View{Cause: "has not answered yet"}
}

// Stopped records that the agent of a host has ended.
func (o *Oracle) Stopped(id string, now time.Time) {
	defer o.lock()()
	o.host(id).running = false
	o.extendDeadline(now.Add(Rejoin))
}

// Readdressed records that a host got another address. Its old address is dead.
func (o *Oracle) Readdressed(id, addr string, now time.Time) {
	defer o.lock()()
	o.host(id).Addr = addr
	o.addOutage(now, now.Add(NewAddress))
}

// Broke records that a host lost power. Requests may fail until it gets no more traffic.
func (o *Oracle) Broke(id string, now time.Time) {
	defer o.lock()()
	h := o.host(id)
	members := 0
	for _, other := range o.hosts {
		if other.running && other.Cluster == h.Cluster {
			members++
		}
	}
	h.disk.forgetSince(now.Add(-unsaved))
	if h.Cluster == o.localCluster {
		detection := 15*time.Second + time.Duration(members)*5*time.Second
		o.addOutage(now, now.Add(detection+failedGrace))
	}
}

// addOutage records a time in which requests may fail.
func (o *Oracle) addOutage(from, until time.Time) {
	o.outages = append(o.outages, [2]time.Time{from, until})
	o.extendDeadline(until)
}

// Acted records another step of the operator, such as a remedy. The bounds start again.
func (o *Oracle) Acted(now time.Time) {
	defer o.lock()()
	o.extendDeadline(now.Add(Rejoin))
}

// extendDeadline gives the fleet at least until due to settle.
func (o *Oracle) extendDeadline(due time.Time) {
	if due.After(o.due) {
		o.due = due
	}
}

// Due returns the time at which each finding of Unsettled becomes harm.
func (o *Oracle) Due() time.Time {
	defer o.lock()()
	return o.due
}

// Excused reports whether a request may fail that was open during this time.
func (o *Oracle) Excused(start, end time.Time) bool {
	defer o.lock()()
	return o.excused(start, end)
}

func (o *Oracle) excused(start, end time.Time) bool {
	if o.balancerStranded() {
		return true
	}
	broken := o.webs(func(p program) bool { return !p.brokenSince.IsZero() && !end.Before(p.brokenSince) })
	if len(broken) > 0 {
		return true
	}
	return slices.ContainsFunc(o.outages, func(t [2]time.Time) bool { return !end.Before(t[0]) && start.Before(t[1]) })
}

// Request judges a request to the load balancer, which the host with this ID has served unless err is set.
func (o *Oracle) Request(start, end time.Time, id string, err error) *Finding {
	defer o.lock()()
	if f := o.judgeSite(start, id, err); f != nil {
		return f
	}
	if err != nil {
		if o.excused(start, end) {
			return nil
		}
		return newFinding(FailedRequest, "the load balancer", "failed while no host was broken: %v", err)
	}

	h := o.host(id)
	h.answered = end

	// A host of another cluster may serve only if it has just moved there, or if the operator has
	// joined the clusters.
	foreign := h.Cluster != o.localCluster && h.Cluster != o.backupCluster
	justMoved := start.Sub(h.left[o.localCluster]) <= Rejoin
	if foreign && !justMoved && o.writeLog(o.localCluster).mixed == nil {
		return newFinding(MixedClusters, id, "of %s served a request for %s", h.Cluster, o.localCluster)
	}
	return cmp.Or(o.judgeAnswer(id, start), o.judgeShare(id))
}

// Saw judges the answers of an agent. It returns only harm that no bound excuses.
func (o *Oracle) Saw(id string, v View) *Finding {
	defer o.lock()()
	h := o.host(id)
	h.view = v
	if !v.Ready || v.Entries == nil {
		return nil
	}
	return o.writeLog(h.Cluster).judgeEntries(id, &h.disk, v.Entries)
}

// Unsettled returns how the last views of the running agents differ from the result of a procedure
// that has worked: in readiness, members, entries, release and traffic. A finding is harm only
// after Due.
func (o *Oracle) Unsettled(now time.Time) []Finding {
	defer o.lock()()
	var findings []Finding
	first := map[string]*host{} // by cluster: the first ready host, whose entries all others must have
	for _, id := range slices.Sorted(maps.Keys(o.hosts)) {
		h := o.hosts[id]
		if !h.running {
			continue
		}
		if !h.view.Ready || h.view.Entries == nil {
			findings = append(findings, *newFinding(Stuck, id, "is not ready: %s", h.view.Cause))
			continue
		}

		if first[h.Cluster] == nil {
			first[h.Cluster] = h
		}
		results := []*Finding{
			o.judgeMembers(id, h),
			o.writeLog(h.Cluster).judgeComplete(id, h.view.Entries, first[h.Cluster].view.Entries),
			o.judgeRelease(id, h),
			o.judgeTraffic(id, h, now),
		}
		for _, f := range results {
			if f != nil {
				findings = append(findings, *f)
			}
		}
	}
	return findings
}

// judgeMembers requires that a host lists exactly the running hosts of its cluster as alive, and
// has exactly their undrained instances of web in DNS.
func (o *Oracle) judgeMembers(id string, h *host) *Finding {
	alive := map[string]string{}
	web := []string{}
	for _, other := range o.hosts {
		if other.running && other.Cluster == h.Cluster {
			alive[other.Name] = other.Addr
			if other.Web && !other.drained {
				web = append(web, other.Addr)
			}
		}
	}

	// A missing member means a split. An extra one means that clusters are mixed.
	for name, addr := range alive {
		if h.view.Alive[name] != addr {
			return newFinding(SplitCluster, id, "lists %v as alive, not %v", h.view.Alive, alive)
		}
	}
	if len(h.view.Alive) != len(alive) {
		return newFinding(MixedClusters, id, "lists %v as alive, not %v", h.view.Alive, alive)
	}

	slices.Sort(web)
	if got := slices.Sorted(slices.Values(h.view.Web)); !slices.Equal(got, web) {
		return newFinding(SplitCluster, id, "has %v for web in DNS, not %v", got, web)
	}
	return nil
}

// judgeTraffic finds a load balancer that no longer follows the members.
func (o *Oracle) judgeTraffic(id string, h *host, now time.Time) *Finding {
	if h.Web && !h.drained && h.Cluster == o.servingCluster() && now.Sub(h.answered) > Change {
		return newFinding(Stuck, id, "gets no requests from the load balancer")
	}
	return nil
}
