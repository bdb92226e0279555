package failover

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Service is a service that a rule applies to.
type Service struct {
	Name  string
	Local int // healthy instances in this site
	Sites []Site
}

// Check decides whether a rule can work in the site self: whether another site would take over if all
// local instances failed now. sites has the state of the links, and services has the instances.
//
// Most sites also run services that no other site exports. So the rule for all services works if it
// works for one of them.
func Check(r api.FailoverRule, self string, sites []Site, services []Service) api.FailoverCheck {
	c := api.FailoverCheck{Rule: r.Service, Level: api.LevelOK, Services: []api.Failover{}}
	if slices.Equal(r.Sites, []string{self}) { // such a rule only keeps its service local
		return c
	}

	c.Problems = linkProblems(r, sites)
	reachable := slices.ContainsFunc(order(r, sites), func(s Site) bool { return s.Reachable })

	// Find the site that would take over each service, and the services for which none would.
	var uncovered []string
	for _, s := range services {
		next := api.Failover{Service: s.Name, Site: Backup(r, s.Sites, ""), LocalHealthy: s.Local}
		for _, site := range order(r, s.Sites) {
			if site.Name == next.Site {
				next.Healthy = site.Healthy
			}
			if site.Reachable && shouldHaveService(r, site.Name, next.Site) {
				c.Problems = append(c.Problems, instanceProblems(r, s.Name, site)...)
			}
		}

		c.Services = append(c.Services, next)
		if next.Site == "" {
			uncovered = append(uncovered, s.Name)
		}
	}

	if r.Service == api.AnyService && reachable && len(uncovered) > 0 {
		c.Problems = append(c.Problems, fmt.Sprintf(
			"no other site exports a healthy instance of %s; to keep a service local, give it a rule with -to %s",
			phrase.Some(uncovered), self))
	}

	coversNone := len(services) > 0 && len(uncovered) == len(services)
	if !reachable || coversNone {
		c.Level = api.LevelFault
	} else if len(c.Problems) > 0 {
		c.Level = api.LevelWarn
	}
	return c
}

// shouldHaveService reports whether it is a problem if a site of the rule lacks instances of a
// service. backup is the site that would take over the service, or "" if none would.
func shouldHaveService(r api.FailoverRule, site, backup string) bool {
	switch {
	case site == backup:
		return true
	case r.Service == api.AnyService: // not every site runs every service
		return false
	case len(r.Sites) > 0: // the operator has named this site for this service
		return true
	}
	return backup == "" // any site would do, but none takes over
}

// Unreadable is the result for an entry that Parse has refused.
func Unreadable(service string, err error) api.FailoverCheck {
	return api.FailoverCheck{
		Rule:     definition.Printable(service),
		Level:    api.LevelFault,
		Services: []api.Failover{},
		Problems: []string{"this agent cannot read the rule: " + definition.Printable(err.Error())},
	}
}

// MissingProblem describes sites that no gateway follows.
func MissingProblem(sites []string) string {
	return "no gateway follows " + strings.Join(sites, ", ") + ", so failover skips it; see '" +
		suggest.Command("gossip sites") + "'"
}

// linkProblems describes the sites of a rule that have no gateway, are not up, or will lose their
// link.
func linkProblems(r api.FailoverRule, sites []Site) (problems []string) {
	if len(sites) == 0 {
		return []string{"no gateway follows another site"}
	}

	var missing []string
	for _, s := range sites {
		if s.Missing {
			missing = append(missing, s.Name)
		}
	}
	if len(missing) > 0 {
		problems = append(problems, MissingProblem(missing))
	}

	for _, s := range order(r, sites) {
		if !s.Reachable {
			problems = append(problems, s.Name+" is not up, so failover skips it; see '"+
				suggest.Command("gossip sites")+"'")
		} else if s.LinkFault {
			problems = append(problems, "a connection to "+s.Name+" will fail; see '"+
				suggest.Command("gossip sites")+"'")
		}
	}
	return problems
}

// instanceProblems describes why a site has too few instances of a service, and which do not count.
func instanceProblems(r api.FailoverRule, service string, s Site) (problems []string) {
	switch {
	case s.Instances == 0 && s.Refused == "":
		problems = append(problems, fmt.Sprintf(
			"%s does not export %s; check that it runs there, and -service of the link's token", s.Name, service))
	case s.Healthy == 0:
		problems = append(problems, fmt.Sprintf("%s has no healthy instance of %s", s.Name, service))
	case s.Healthy < r.MinHealthy:
		problems = append(problems, fmt.Sprintf(
			"%s has only %d of %d healthy instances of %s", s.Name, s.Healthy, r.MinHealthy, service))
	}

	if s.Refused != "" {
		problems = append(problems, fmt.Sprintf("an instance of %s in %s does not count: %s", service, s.Name, s.Refused))
	}
	if s.Dangling != "" {
		problems = append(problems, fmt.Sprintf(
			"an instance of %s does not count, because %s exports no address for %s", service, s.Name, s.Dangling))
	}
	return problems
}
