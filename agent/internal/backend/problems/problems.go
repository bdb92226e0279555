// Package problems decides what needs attention in a cluster, for 'gossip status', 'gossip doctor' and
// the web page. It is pure, and uses only answers of the RPC protocol. So the commands also get a list
// from an agent of an earlier version, or from Serf.
package problems

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/doctor"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/service"
)

// Facts are the answers of one agent. An answer that could not be read is the zero value.
type Facts struct {
	Stats    api.Stats
	Nodes    api.MembersResponse // with external nodes
	Own      []api.Finding       // api.DoctorResponse.Local of a test of the agent itself
	Stores   Stores
	Rollouts []api.Rollout
	Deploys  []api.DeployStatus
	Sites    []api.Site
	Failover api.FailoverListResponse
}

// StoresWait is how long members may take to get a recent write, as in 'gossip kv verify'.
const StoresWait = 2 * time.Second

// Stores is a comparison of the stores of all members.
type Stores struct {
	api.KVStatusResponse
	Busy bool // the entries of the agent changed meanwhile
	// Plain has the failing keys that are known to be neither protected nor rolled out.
	Plain map[string]bool
}

// Problem is a fault or a warning. Its Subject is the name of the service or member, the key of the entry
// or the ID of the rollout, as Check implies. It is empty if there is none, or more than one.
type Problem struct {
	api.Finding
	// Title is a short clause, such as "service web is down".
	Title string `json:"title"`
	// Local means that the problem is about the agent that has answered.
	Local bool `json:"local,omitempty"`
}

// Values of Check that this package adds to those of package doctor.
const (
	checkReady    = "ready"
	checkMembers  = "members"
	checkServices = "services"
	checkRollouts = "rollouts"
)

type list []Problem

// Find returns the problems, the most important first.
func Find(f Facts) []Problem {
	var l list
	l.addWaits(f)
	l.addMembers(f.Nodes.Members)
	// Judge the services only if the agent trusts its list of members, or has at least joined.
	confidence := f.Nodes.Confidence
	knowsCluster := confidence.Distrust() == "" || confidence.Synced
	if knowsCluster {
		l.addServices(f.Nodes.Members, f.Deploys)
	}
	l.addOutages(f.Own)
	l.addRollouts(f.Rollouts)
	l.addDeploys(f.Deploys)
	l.addSites(f)

	// addOwn must not repeat a finding, so collect what is known without it: the problems above, and
	// those of this agent's own store. That happens before addStores, because a problem in the store
	// of another member must not hide the same problem on this agent.
	self := f.Stats["agent"]["name"]
	known := f.Stores.byName().Examine(self)
	for _, p := range l {
		known = append(known, p.Finding)
	}
	l.addStores(f.Stores)
	l.addOwn(f, known)
	return byImportance(l)
}

// Level returns the level of the worst problem. Without a fault, it is unknown unless the facts were complete.
func Level(problems []Problem, complete bool) api.Level {
	switch {
	case slices.ContainsFunc(problems, func(p Problem) bool { return p.Level == api.LevelFault }):
		return api.LevelFault
	case !complete:
		return api.LevelUnknown
	case len(problems) > 0:
		return api.LevelWarn
	}
	return api.LevelOK
}

func (l *list) add(title, subject string, findings ...api.Finding) {
	for _, f := range findings {
		if f.Level != api.LevelOK {
			f.Subject = subject
			*l = append(*l, Problem{Finding: f, Title: title})
		}
	}
}

func (l *list) addLocal(title string, f api.Finding) {
	*l = append(*l, Problem{Finding: f, Title: title, Local: true})
}

func finding(level api.Level, code, check, remedy, format string, args ...any) api.Finding {
	return api.Finding{Check: check, Level: level, Code: code, Text: fmt.Sprintf(format, args...), Remedy: remedy}
}

// runAdvice returns the remedy that is one command, with an argument from the cluster.
func runAdvice(command, argument, placeholder string) string {
	return "run `gossip " + command + " " + phrase.Argument(argument, placeholder) + "`"
}

// addAbout adds a finding about members. one and several continue the title after "1 member" and "2 members".
func (l *list) addAbout(names []string, one, several string, f api.Finding) {
	if len(names) == 1 {
		l.add("1 member "+one, names[0], f)
	} else {
		l.add(fmt.Sprintf("%d members %s", len(names), several), "", f)
	}
}

// Ready reports whether an agent is ready. It returns nil for Serf.
func Ready(stats api.Stats) *bool {
	view := stats["view"]
	switch {
	case stats["gossip"] == nil:
		return nil
	case view[api.StatReady] == "": // earlier versions
		return new(view["synced"] != "false" && view["isolated"] != "true")
	}
	return new(len(stats[api.StatsWaits]) == 0)
}

// addWaits adds a fault for each reason why the agent is not ready.
func (l *list) addWaits(f Facts) {
	const title = "this agent is not ready"
	const remedy = "run `gossip doctor`"
	ready := Ready(f.Stats)
	if ready == nil { // a Serf agent
		return
	}

	distrust := f.Nodes.Confidence.Distrust()
	waits := f.Stats[api.StatsWaits]
	for _, name := range slices.Sorted(maps.Keys(waits)) {
		l.addLocal(title, finding(api.LevelFault, codes.WaitsFor+name, checkReady, remedy,
			"%s, and waits for %s: %s", title, name, waits[name]))
	}

	// An agent can be unready, or distrust its view, without naming a wait.
	if len(waits) == 0 && (distrust != "" || !*ready) {
		l.addLocal(title, finding(api.LevelFault, codes.NotReady, checkReady, remedy, "%s", cmp.Or(distrust, title)))
	}
}

// addMembers adds one problem for all failed members, and one for all flapping members.
func (l *list) addMembers(members []api.Member) {
	var failed, held, flapping []string
	alive := 0
	for _, m := range members {
		switch {
		case m.External:
			// External nodes are not members.
		case m.Status == api.StatusFailed:
			failed = append(failed, m.Name)
			if m.Held {
				held = append(held, m.Name)
			}
		case m.Status == api.StatusAlive:
			alive++
			if m.Damped {
				flapping = append(flapping, m.Name)
			}
		}
	}

	slices.Sort(failed)
	if len(failed) > 0 {
		l.addAbout(failed, "has failed", "have failed", doctor.FailedMembers(failed, held, alive))
	}

	slices.Sort(flapping)
	if len(flapping) > 0 {
		remedy := runAdvice("why", flapping[0], "NAME")
		f := finding(api.LevelWarn, codes.MembersFlapping, checkMembers, remedy, "flapping: %s", phrase.Some(flapping))
		l.addAbout(flapping, "is flapping", "are flapping", f)
	}
}

// Instances returns the instances on members that have not left, by service and sorted by member.
func Instances(members []api.Member) map[string][]service.Decision {
	all := service.SelectEach(api.Candidates(members, service.Selector{}))
	slices.SortStableFunc(all, func(a, b service.Decision) int { return strings.Compare(a.Node.Name, b.Node.Name) })
	instances := map[string][]service.Decision{}
	for _, d := range all {
		if d.Node.Status != api.StatusLeft {
			instances[d.Instance.Name] = append(instances[d.Instance.Name], d)
		}
	}
	return instances
}

// Explain returns why an instance has its state. The text is not safe for a terminal.
func Explain(d service.Decision) string {
	text := d.Reason
	i := d.Instance
	if i.Output != "" && d.State != service.StateDown {
		text += ": " + strings.TrimSpace(i.Output)
	}

	_, err := netip.ParseAddr(i.Address)
	isHostName := i.Address != "" && err != nil
	if isHostName && len(i.Resolved) == 0 && !d.Node.External {
		text += "; its agent has published no IP address for " + i.Address
	}
	return text
}

// addServices adds the services that run only on failed members, are down, or are degraded. A
// worker that a deploy is replacing causes no problem. Then it adds the instances without checks.
func (l *list) addServices(members []api.Member, deploys []api.DeployStatus) {
	instances := Instances(members)
	beingReplaced := func(d service.Decision) bool { return replacesWorker(deploys, d) }
	for _, name := range slices.Sorted(maps.Keys(instances)) {
		all := instances[name]
		var troubled []service.Decision
		for _, d := range all {
			if hasOwnProblem(d) && !beingReplaced(d) {
				troubled = append(troubled, d)
			}
		}
		held := onlyHeld(all) // not empty if all available instances are on failed members
		down := !slices.ContainsFunc(all, Available) && !slices.ContainsFunc(all, beingReplaced)
		remedy := runAdvice("why -service", name, "NAME")

		switch {
		case len(held) > 0:
			l.addHeld(name, held)
		case down:
			example := all[0]
			if len(troubled) > 0 {
				example = troubled[0]
			}
			f := finding(api.LevelFault, codes.ServiceDown, checkServices, remedy,
				"%s has no healthy instance; on %s, %s", name, example.Node.Name, Explain(example))
			l.add("service "+name+" is down", name, f)
		case len(troubled) > 0:
			where := troubled[0].Node.Name
			if len(troubled) > 1 {
				where += fmt.Sprintf(" (and %d more)", len(troubled)-1)
			}
			f := finding(api.LevelWarn, codes.ServiceDegraded, checkServices, remedy,
				"%s on %s: %s", name, where, Explain(troubled[0]))
			l.add("service "+name+" is degraded", name, f)
		}
	}

	l.addUnchecked(members, instances)
}

// hasOwnProblem reports whether an instance is unhealthy or in maintenance. If only its member has
// failed or flaps, the finding about that member covers it.
func hasOwnProblem(d service.Decision) bool {
	switch d.State {
	case service.StateCritical, service.StateWarning, service.StateMaintenance:
		return true
	case service.StateFlapping:
		return d.Instance.Flapping
	default:
		return false
	}
}

// addRollouts warns about rollouts that are paused or rolling back.
func (l *list) addRollouts(rollouts []api.Rollout) {
	for _, r := range rollouts {
		if r.State.Ended() || r.State == api.RolloutRunning {
			continue
		}

		title := fmt.Sprintf("the rollout of %s is %s", r.Key, r.State)
		remedy := runAdvice("rollout status", r.Key, "KEY")
		if r.Options.Deploy {
			title = fmt.Sprintf("the deploy of %s is %s", r.Options.Service, r.State)
			remedy = runAdvice("deploy", r.Options.Service, "NAME")
		}

		code := codes.RollingBack
		if r.State == api.RolloutPaused {
			code = codes.RolloutPaused
			remedy += ", then `gossip rollout resume` or `abort` with the ID " + r.ID
		}
		l.add(title, r.ID, finding(api.LevelWarn, code, checkRollouts, remedy, "%s: %s", title, r.Reason))
	}
}

// addSites adds the problems of other sites and of failover rules, and the active failovers.
func (l *list) addSites(f Facts) {
	for _, site := range f.Sites {
		title := fmt.Sprintf("site %s is %s", site.Name, site.State)
		if site.State == api.SiteUp {
			title = "a gateway to " + site.Name + " has a problem"
		}
		for _, found := range doctor.ExamineSite(site) {
			found.Text = "the site " + found.Text
			l.add(title, "", found)
		}
	}

	for _, a := range f.Failover.Active {
		remedy := runAdvice("why -service", a.Service, "NAME")
		found := finding(api.LevelWarn, codes.FailedOver, "failover", remedy,
			"the clients of %s get the instances in %s", a.Service, a.Site)
		l.add(fmt.Sprintf("service %s has failed over to %s", a.Service, a.Site), "", found)
	}

	l.add("a failover rule has a problem", "", doctor.ExamineRules(f.Failover.Checks)...)
}

// Silent returns the members that have not answered.
func (s Stores) Silent() (names []string) {
	for _, m := range s.Members {
		if m.Status == api.KVSilent {
			names = append(names, m.Name)
		}
	}
	return names
}

func (s Stores) byName() doctor.Stores {
	stores := doctor.Stores{Members: map[string]api.KVMember{}, Busy: s.Busy, Plain: s.Plain}
	if s.Store != nil {
		stores.Own = *s.Store
	}
	for _, m := range s.Members {
		stores.Members[m.Name] = m
	}
	return stores
}

// addStores adds the problems with the entries and handlers of members, and the members that do not
// answer. All members with the same problem share one finding.
func (l *list) addStores(s Stores) {
	stores := s.byName()
	var findings []api.Finding
	names := map[api.Finding][]string{}
	for _, m := range s.Members {
		for _, f := range stores.Examine(m.Name) {
			// Fill in the placeholder of the command in the remedy.
			f.Remedy = strings.ReplaceAll(f.Remedy, " KEY`", " "+phrase.Argument(m.FailingKey, "KEY")+"`")
			if names[f] == nil {
				findings = append(findings, f)
			}
			names[f] = append(names[f], m.Name)
		}
	}

	for _, f := range findings {
		members := names[f]
		f.Text = strings.Join(phrase.Shorten(members, 2), ", ") + ": " + f.Text
		if f.Check == "handlers" {
			key := stores.Members[members[0]].FailingKey
			l.add("the handler of "+cmp.Or(phrase.Service(key), key)+" fails", key, f)
		} else {
			l.addAbout(members, "has a problem with entries", "have problems with entries", f)
		}
	}

	if silent := s.Silent(); len(silent) > 0 {
		remedy := runAdvice("doctor", silent[0], "NAME")
		f := finding(api.LevelWarn, codes.MembersSilent, checkMembers, remedy,
			"alive, but without an answer: %s", phrase.Some(silent))
		l.addAbout(silent, "does not answer", "do not answer", f)
	}
}

// byImportance puts faults first. Within a level the checks take turns, so that many findings of one
// check do not push the others off the screen.
func byImportance(problems []Problem) []Problem {
	var faults, others []Problem
	for _, p := range problems {
		if p.Level == api.LevelFault {
			faults = append(faults, p)
		} else {
			others = append(others, p)
		}
	}

	sorted := make([]Problem, 0, len(problems))
	sorted = append(sorted, interleaveChecks(faults)...)
	return append(sorted, interleaveChecks(others)...)
}

// interleaveChecks returns the first problem of each check, then the second of each, and so on.
func interleaveChecks(problems []Problem) []Problem {
	var turns [][]Problem
	count := map[string]int{}
	for _, p := range problems {
		turn := count[p.Check]
		count[p.Check]++
		if turn == len(turns) {
			turns = append(turns, nil)
		}
		turns[turn] = append(turns[turn], p)
	}
	return slices.Concat(turns...)
}
