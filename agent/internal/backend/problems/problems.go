// Package problems decides what needs attention in a cluster, for 'gossip status', 'gossip doctor' and
// the web page. It is pure, and uses only answers of the RPC protocol. So the commands also get a list
// from an agent of an earlier release, or from Serf.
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
	checkReady, checkMembers     = "ready", "members"
	checkServices, checkRollouts = "services", "rollouts"
)

type list []Problem

// Find returns the problems, the most important first.
func Find(f Facts) []Problem {
	var l list
	l.addWaits(f)
	l.addMembers(f.Nodes.Members)
	if c := f.Nodes.Confidence; c.Distrust() == "" || c.Synced {
		l.addServices(f.Nodes.Members, f.Deploys)
	}
	l.addOutages(f.Own)
	l.addRollouts(f.Rollouts)
	l.addDeploys(f.Deploys)
	l.addSites(f)
	known := f.Stores.byName().Examine(f.Stats["agent"]["name"]) // not those of other members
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
	switch view := stats["view"]; {
	case stats["gossip"] == nil:
		return nil
	case view[api.StatReady] == "": // earlier releases
		return new(view["synced"] != "false" && view["isolated"] != "true")
	}
	return new(len(stats[api.StatsWaits]) == 0)
}

func (l *list) addWaits(f Facts) {
	const title, remedy = "this agent is not ready", "run `gossip doctor`"
	ready := Ready(f.Stats)
	if ready == nil {
		return
	}
	distrust := f.Nodes.Confidence.Distrust()
	waits := f.Stats[api.StatsWaits]
	for _, name := range slices.Sorted(maps.Keys(waits)) {
		l.addLocal(title, finding(api.LevelFault, codes.WaitsFor+name, checkReady, remedy, "%s, and waits for %s: %s", title, name, waits[name]))
	}
	if len(waits) == 0 && (distrust != "" || !*ready) {
		l.addLocal(title, finding(api.LevelFault, codes.NotReady, checkReady, remedy, "%s", cmp.Or(distrust, title)))
	}
}

func (l *list) addMembers(members []api.Member) {
	var failed, held, flapping []string
	alive := 0
	for _, m := range members {
		switch {
		case m.External:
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
		l.addAbout(flapping, "is flapping", "are flapping",
			finding(api.LevelWarn, codes.MembersFlapping, checkMembers, runAdvice("why", flapping[0], "NAME"), "flapping: %s", phrase.Some(flapping)))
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
	if _, err := netip.ParseAddr(i.Address); err != nil && i.Address != "" && len(i.Resolved) == 0 && !d.Node.External {
		text += "; its agent has published no IP address for " + i.Address
	}
	return text
}

// addServices leaves instances of failed members to the finding about these members.
func (l *list) addServices(members []api.Member, deploys []api.DeployStatus) {
	instances := Instances(members)
	for _, name := range slices.Sorted(maps.Keys(instances)) {
		troubled := slices.DeleteFunc(slices.Clone(instances[name]), func(d service.Decision) bool {
			return d.State != service.StateCritical && d.State != service.StateWarning && d.State != service.StateMaintenance &&
				(d.State != service.StateFlapping || !d.Instance.Flapping)
		})
		replaced := func(d service.Decision) bool { return replacesWorker(deploys, d) }
		troubled = slices.DeleteFunc(troubled, replaced)
		remedy := runAdvice("why -service", name, "NAME")
		switch held := onlyHeld(instances[name]); {
		case len(held) > 0:
			l.addHeld(name, held)
		case !slices.ContainsFunc(instances[name], Available) && !slices.ContainsFunc(instances[name], replaced):
			first := slices.Concat(troubled, instances[name])[0]
			l.add("service "+name+" is down", name,
				finding(api.LevelFault, codes.ServiceDown, checkServices, remedy, "%s has no healthy instance; on %s, %s", name, first.Node.Name, Explain(first)))
		case len(troubled) > 0:
			where := troubled[0].Node.Name
			if len(troubled) > 1 {
				where += fmt.Sprintf(" (and %d more)", len(troubled)-1)
			}
			l.add("service "+name+" is degraded", name, finding(api.LevelWarn, codes.ServiceDegraded, checkServices, remedy, "%s on %s: %s", name, where, Explain(troubled[0])))
		}
	}
	l.addUnchecked(members, instances)
}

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
		l.add(fmt.Sprintf("service %s has failed over to %s", a.Service, a.Site), "", finding(api.LevelWarn, codes.FailedOver, "failover",
			runAdvice("why -service", a.Service, "NAME"), "the clients of %s get the instances in %s", a.Service, a.Site))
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

// addStores adds one finding for all members with the same problem.
func (l *list) addStores(s Stores) {
	stores := s.byName()
	var findings []api.Finding
	names := map[api.Finding][]string{}
	for _, m := range s.Members {
		for _, f := range stores.Examine(m.Name) {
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
		l.addAbout(silent, "does not answer", "do not answer",
			finding(api.LevelWarn, codes.MembersSilent, checkMembers, runAdvice("doctor", silent[0], "NAME"), "alive, but without an answer: %s", phrase.Some(silent)))
	}
}

// byImportance puts faults first. Within a level the checks take turns, so that many findings of one
// check do not push the others off the screen.
func byImportance(problems []Problem) []Problem {
	sorted := make([]Problem, 0, len(problems))
	for _, faults := range []bool{true, false} {
		var turns [][]Problem
		count := map[string]int{}
		for _, p := range problems {
			if (p.Level == api.LevelFault) != faults {
				continue
			}
			turn := count[p.Check]
			count[p.Check]++
			if turn == len(turns) {
				turns = append(turns, nil)
			}
			turns[turn] = append(turns[turn], p)
		}
		sorted = append(sorted, slices.Concat(turns...)...)
	}
	return sorted
}
