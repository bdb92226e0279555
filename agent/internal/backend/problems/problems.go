// Package problems decides what needs attention in a cluster, for 'gossip status', 'gossip doctor' and
// the web page. It is pure, and uses only answers of the RPC protocol. So the commands also get a list
// from a Serf agent.
package problems

import (
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/doctor"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Facts are the answers of one agent. An answer that could not be read is the zero value.
type Facts struct {
	Status   agentstatus.Status
	Nodes    api.MembersResponse // with external nodes
	Own      []api.Finding       // api.DoctorResponse.Local of a test of the agent itself
	Stores   Stores
	Deploys  Deploys
	Sites    []api.Site
	Failover api.FailoverListResponse
}

// Deploys is what package deploy/findings makes of the answers about deploys.
type Deploys struct {
	Problems []Problem
	// Replaces reports whether a deploy is replacing an instance, so that its absence is no problem.
	// It may be nil.
	Replaces func(service.Decision) bool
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
	checkAccess   = "access"
	checkMembers  = "members"
	checkServices = "services"
)

// List collects problems.
type List []Problem

// Find returns the problems, the most important first.
func Find(f Facts) []Problem {
	var l List
	l.addWaits(f)
	l.addMembers(f.Nodes.Members)
	// Judge the services only if the agent trusts its list of members, or has at least joined.
	confidence := f.Nodes.Confidence
	knowsCluster := confidence.Distrust() == "" || confidence.Synced
	if knowsCluster {
		l.addServices(f.Nodes.Members, f.Deploys)
	}
	l.addInvalidTags(f.Nodes.Members)
	l.addOutages(f.Own)
	l = append(l, f.Deploys.Problems...)
	l.addSites(f)

	// addOwn must not repeat a finding, so collect what is known without it: the problems above, and
	// those of this agent's own store. That happens before addStores, because a problem in the store
	// of another member must not hide the same problem on this agent.
	self := f.Status.Name
	known := f.Stores.byName().Examine(self)
	for _, p := range l {
		known = append(known, p.Finding)
	}
	l.addStores(f.Stores, f.Own)
	l.addOwn(f, known)
	l.addOpenMembers(f.Stores.Members, self)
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

// Add adds each finding that is not OK, as a problem with this title and subject.
func (l *List) Add(title, subject string, findings ...api.Finding) {
	for _, f := range findings {
		if f.Level != api.LevelOK {
			f.Subject = subject
			*l = append(*l, Problem{Finding: f, Title: title})
		}
	}
}

func (l *List) addLocal(title string, f api.Finding) {
	*l = append(*l, Problem{Finding: f, Title: title, Local: true})
}

// NewFinding returns a finding whose text is made of format and args.
func NewFinding(level api.Level, code, check, remedy, format string, args ...any) api.Finding {
	return api.Finding{Check: check, Level: level, Code: code, Text: fmt.Sprintf(format, args...), Remedy: remedy}
}

// RunAdvice returns the remedy that is one command.
func RunAdvice(command string) string { return "run `" + command + "`" }

// addAbout adds a finding about members. one and several continue the title after "1 member" and "2 members".
func (l *List) addAbout(names []string, one, several string, f api.Finding) {
	if len(names) == 1 {
		l.Add("1 member "+one, names[0], f)
	} else {
		l.Add(fmt.Sprintf("%d members %s", len(names), several), "", f)
	}
}

// addSites adds the problems of other sites and of failover rules, and the active failovers.
func (l *List) addSites(f Facts) {
	for _, site := range f.Sites {
		title := fmt.Sprintf("site %s is %s", site.Name, site.State)
		if site.State == api.SiteUp {
			title = "a gateway to " + site.Name + " has a problem"
		}
		for _, found := range doctor.ExamineSite(site) {
			found.Text = "the site " + found.Text
			l.Add(title, "", found)
		}
	}

	for _, a := range f.Failover.Active {
		remedy := RunAdvice(suggest.Command("gossip why -service", phrase.Argument(a.Service, "NAME")))
		found := NewFinding(api.LevelWarn, codes.FailedOver, "failover", remedy,
			"the clients of %s get the instances in %s", a.Service, a.Site)
		l.Add(fmt.Sprintf("service %s has failed over to %s", a.Service, a.Site), "", found)
	}

	l.Add("a failover rule has a problem", "", doctor.ExamineRules(f.Failover.Checks)...)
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
