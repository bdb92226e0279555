package main

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

const (
	// margin is how long the operator watches after a bound has passed.
	margin = 5 * time.Second
	// shortCut covers the time in which gossip-lbsync removes failed servers.
	shortCut = 40 * time.Second
	// longCut is three times dns_stale_limit.
	longCut = 15 * time.Minute
)

// lossFleet has the traits of a fleet that matter when hosts are lost. It is empty in other drills.
type lossFleet struct {
	losses        bool // the procedure loses hosts, or uses a second site
	absent        bool // one more web host is off for the whole time
	secondService bool // hosts have a second service, without a check
	restarts      bool // an agent restarts in the middle of the procedure
	firewall      bool // the procedure needs nft
	plans         bool // the procedure runs Terraform
	advertises    bool // all hosts set advertise
	keepWhileUp   bool // gossip-lbsync keeps servers that pass the check of HAProxy
	primary       bool // each web host has db, which passes only on the primary
	slowToFail    bool // the check of db needs three failures; otherwise it hangs after a boot
	joinHandlers  bool // all hosts have a handler for member-join
	overlap       bool // the other site has the same private addresses
}

func chooseLossFleet(r *rand.Rand, f *fleet, seed uint64) {
	chance := func(n int) bool { return r.IntN(n) == 0 }
	f.lossFleet = lossFleet{
		losses:        true,
		absent:        chance(3),
		secondService: chance(2),
		restarts:      chance(3),
		slowToFail:    chance(2),
	}
	f.webs = pick(r, 4, 4, 6)
	f.tokens = false
	f.tls = false
	f.newHosts = 0
	if seed == 1 { // the fixed drill takes the hardest case, on few hosts
		f.webs = 4
		f.careless = true
	}
}

func (f lossFleet) lossTraits() []trait {
	return []trait{
		{f.absent, "one more host that is off"}, {f.secondService, "a second service without a check"},
		{f.restarts, "an agent that restarts meanwhile"}, {f.keepWhileUp, "keep_while_up"}, {f.advertises, "advertise"},
		{f.primary && f.slowToFail, "a primary whose check needs three failures"},
		{f.primary && !f.slowToFail, "a primary whose check hangs after a boot"},
		{f.overlap, "equal addresses in both sites"},
	}
}

// configureLosses adds the services and handlers that the traits in lossFleet ask for to the
// settings of a host.
func (d *drill) configureLosses(h *host, config map[string]any) {
	var services []any
	if d.fleet.secondService && h.web && h != d.hosts[0] { // all web hosts but the first
		services = append(services, map[string]any{"name": "queue", "port": 5672})
	}
	if d.fleet.primary && h.web {
		check := map[string]any{"http": "http://" + managerAddr + "/role", "interval": "2s"}
		if d.fleet.slowToFail {
			check["interval"] = "10s"
			check["failures_before_critical"] = 3
		}
		services = append(services, map[string]any{"name": "db", "port": 9000, "check": check})
	}
	if services != nil {
		config["services"] = services
	}

	if d.fleet.advertises {
		config["advertise"] = h.addr
	}
	if d.fleet.joinHandlers {
		config["event_handlers"] = []string{handler, `member-join=cut -f1 >>"$HANDLED.joined"`}
	}
}

// bootDatabase starts the database of a host. It runs in the process of the drill.
func (d *drill) bootDatabase(h *host) {
	recovering := h.boots > 1 && !d.fleet.slowToFail
	recovered := time.Now().Add(oracle.Change + margin)
	d.serve(h, ":9000", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if recovering {
			time.Sleep(time.Until(recovered))
		}
		w.WriteHeader(locked(d, func() int { return statusOf(d.apps.primary == h) }))
	}))
}

// prepareLosses completes the fleet before it gets its load balancer.
func (d *drill) prepareLosses() {
	if d.fleet.absent {
		h := d.newHosts(d.prod, 1)[0]
		d.boot(h)
		d.verify(h)
		d.lose(h)
		for _, other := range d.members(d.prod) {
			d.awaitLoss(other, h.name)
		}
	}
	d.awaitWebs()
}

// judgeDNS shows the oracle what a client on a host gets.
func (d *drill) judgeDNS(h *host) {
	ready := func() bool {
		status, _, err := h.ns.get(httpAddr, "/readyz")
		return err == nil && status == http.StatusOK
	}
	a := oracle.Answer{Asked: time.Now(), Ready: ready()}
	a.Web, a.Denied = h.ns.resolve("web.service")
	if d.fleet.failover && h.cluster == d.prod {
		a.Query = h.ns.lookUp("web.query")
	}
	// The agent counts as ready only if it was so both before and after the lookups.
	a.Ready = a.Ready && ready()

	if f := d.oracle.Answered(h.id, a); f != nil {
		_, cause, _ := h.ns.get(httpAddr, "/readyz")
		d.step(h, "# /readyz: %s", cause)
		d.failOn(f)
	}
	d.failOn(d.oracle.Balanced(time.Now()))
}

func ids(hosts []*host) (list []string) {
	for _, h := range hosts {
		list = append(list, h.id)
	}
	return list
}

// lose cuts the power of hosts at once, and returns the time from which they may not be listed.
func (d *drill) lose(hosts ...*host) time.Time {
	due := d.oracle.Loses(time.Now(), ids(hosts)...)
	for _, h := range hosts {
		d.must(h.ns.disconnect())
	}
	d.powerOff(hosts...)
	return due
}

// loseOneByOne cuts the power of hosts 4 to 8 s apart.
func (d *drill) loseOneByOne(hosts ...*host) (due time.Time) {
	for i, h := range hosts {
		if i > 0 {
			d.pause(oracle.Gradual + time.Duration(d.random.IntN(5))*time.Second)
		}
		due = d.lose(h)
	}
	return due
}

// revive gives lost hosts power again.
func (d *drill) revive(hosts ...*host) {
	for _, h := range hosts {
		d.oracle.Returns(h.id, time.Now())
	}
	d.boot(hosts...)
}

// removeLost removes lost hosts with force-leave, on a survivor that lists them. An agent that has
// restarted without its data does not.
func (d *drill) removeLost(hosts ...*host) {
	survivors := d.shuffled(d.members(hosts[0].cluster))
	for _, h := range hosts {
		for _, survivor := range survivors {
			status := d.awaitLoss(survivor, h.name)
			if status == "failed" {
				d.gossip(survivor, "force-leave", h.name)
				break
			}
		}
		d.oracle.Removed(h.id, time.Now())
	}
}

// watchUntil lets the oracle watch the fleet until a bound has passed.
func (d *drill) watchUntil(due time.Time) { d.pause(max(0, time.Until(due)) + margin) }

// maybeRestartOne restarts the agent of one of these hosts, if the fleet has the trait restarts. As
// the manual asks, the agent of the last instance stays up.
func (d *drill) maybeRestartOne(hosts []*host) {
	if len(without(hosts, d.edge)) == 1 {
		hosts = slices.DeleteFunc(slices.Clone(hosts), func(h *host) bool { return h.web })
	}
	if !d.fleet.restarts || len(hosts) == 0 {
		return
	}

	h := d.pick(hosts)
	d.restart(h)
	if d.seedless(h) {
		d.step(h, "# it has forgotten its members, and no other seed has power")
		d.oracle.Seedless(h.id)
		d.pause(oracle.Rejoin)
	}
}

// seedless reports whether the agent of a host has no way to find its cluster after a restart.
func (d *drill) seedless(h *host) bool {
	// Only an invited agent keeps its saved members after a leave.
	forgetsByLeave := d.fleet.leaveOnTerminate && !d.fleet.invited
	forgetsMembers := h.storage != persistent || forgetsByLeave
	if !d.fleet.losses || !forgetsMembers {
		return false
	}
	return !slices.ContainsFunc(h.cluster.seeds, func(seed *host) bool { return seed.on && seed != h })
}

// replaceDeadSeeds is the remedy for a seedless host. The last host of a cluster founds it again.
func (d *drill) replaceDeadSeeds(h *host) {
	c := h.cluster
	others := without(d.members(c), h)
	empty := len(others) == 0 && h.storage != persistent
	if empty {
		d.oracle.Refounded(c.id, time.Now())
	}

	d.publishSeeds(c, append(others, h)...)
	if h.settings != c.settings {
		d.restart(h)
	}
	d.recordRemedy("replace the seeds")
	if empty && d.minimum > 0 { // the failover rule was lost with the entries
		d.awaitReady(h)
		d.setRule(d.minimum)
		d.oracle.Rule(d.minimum, time.Now())
	}
}

// minority returns fewer than half of the hosts of prod, but no fewer than least. If withEdge is
// set, edge is the first of them.
func (d *drill) minority(withEdge bool, least int) []*host {
	hosts := d.shuffled(d.webs())
	if withEdge {
		hosts = append([]*host{d.edge}, hosts...)
	}
	most := (len(d.members(d.prod)) - 1) / 2
	return hosts[:least+d.random.IntN(most-least+1)]
}

// nft runs commands of nftables on a host.
func (d *drill) nft(h *host, commands string) {
	d.step(h, "nft '%s'", commands)
	d.must(h.ns.do(func() error {
		if out, err := exec.Command(d.systemProgram("nft"), commands).CombinedOutput(); err != nil {
			return fmt.Errorf("nft %s: %w: %s", commands, err, out)
		}
		return nil
	}))
}

// cutScope is the traffic that a firewall blocks.
type cutScope int

const (
	allPorts cutScope = iota
	gossipPortOnly
)

// cut lets a firewall drop or reject what the hosts of one side and the others send to each other.
// verdict is that of nftables. From due on, no agent may list a host that it does not reach.
func (d *drill) cut(side []*host, verdict string, scope cutScope) (due time.Time, heal func()) {
	gossipOnly := scope == gossipPortOnly
	due = d.oracle.Cuts(oracle.Cut{Side: ids(side), GossipOnly: gossipOnly, Keeps: d.fleet.keepWhileUp}, time.Now())
	if gossipOnly {
		verdict = "meta l4proto { tcp, udp } th dport 7946 " + verdict
	}
	remove := d.filterBetween("cut", side, verdict)
	return due, func() {
		d.oracle.Heals(time.Now())
		remove()
	}
}

// filterBetween applies an nftables rule to all packets between the hosts in side and the other
// hosts of prod. Each host gets the rule in a new table, which remove deletes again.
func (d *drill) filterBetween(table string, side []*host, rule string) (remove func()) {
	// Each host filters what arrives. A rule for its own packets would give the agent an error that a
	// firewall in the network does not.
	hosts := d.members(d.prod)
	for _, h := range hosts {
		var far []string
		for _, other := range hosts {
			if slices.Contains(side, other) != slices.Contains(side, h) {
				far = append(far, other.addr)
			}
		}
		d.nft(h, fmt.Sprintf("add table ip %[1]s; add chain ip %[1]s input { type filter hook input priority 0; }; "+
			"add rule ip %[1]s input ip saddr { %s } %s", table, strings.Join(far, ", "), rule))
	}

	return func() {
		for _, h := range hosts {
			d.nft(h, "delete table ip "+table)
		}
	}
}

// waitOutLoss lets a cut last: until due or, in a long drill, until longCut after it began.
func (d *drill) waitOutLoss(began, due time.Time) {
	if d.long {
		due = began.Add(longCut)
	}
	d.watchUntil(due)
}

// refuseRollout requires that an isolated agent starts no rollout. The oracle finds the value if it
// reaches a handler or a store, also after the isolation.
func (d *drill) refuseRollout(h *host) {
	value := d.newValue(d.prod)
	report := d.oracle.Write(d.prod.id, "app/flag", value, time.Now())
	report(oracle.Refused)
	if r := d.try(h, "rollout", "start", "-detach", "-service=web", "app/flag", value); r.Code == 0 {
		d.failOn(&oracle.Finding{Kind: oracle.SplitCluster, Host: h.id, Text: "starts a rollout without most members"})
	}
}

// canPlan reports whether Terraform can read the instances of web on a host.
func (d *drill) canPlan(h *host) bool {
	d.operator = h
	if d.terraform == nil {
		var err error
		d.terraform, err = d.stage.Terraform(providerConfig + `data "gossip_service" "web" {
  name     = "web"
  timeouts = { read = "10s" }
}
`)
		d.must(err)
		if p := d.startTerraform("init"); p.Code() != 0 {
			d.must(fmt.Errorf("terraform init: %s", p.Log()))
		}
	}
	return d.wait(d.startTerraform("plan")) == 0
}

// refuseChanges requires that neither a rollout nor Terraform works on a host of the smaller side.
func (d *drill) refuseChanges(h *host) {
	d.refuseRollout(h)
	if d.canPlan(h) {
		d.failOn(&oracle.Finding{
			Kind: oracle.SplitCluster,
			Host: h.id,
			Text: "gives Terraform a list without most members",
		})
	}
}

// within calls condition until it returns no finding or the bound has passed, and returns its last
// result.
func within(bound time.Duration, condition func() *oracle.Finding) (f *oracle.Finding) {
	due := time.Now().Add(bound)
	f = condition()
	for f != nil && time.Now().Before(due) {
		time.Sleep(200 * time.Millisecond)
		f = condition()
	}
	return f
}
