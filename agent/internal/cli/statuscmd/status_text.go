package statuscmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/cli/describe"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/update/balancer"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Limits that keep the status on one screen.
const (
	statusServices = 5   // rows of services
	statusFindings = 5   // problems that need attention
	statusRows     = 3   // rows of each other list
	statusName     = 40  // characters of a name
	statusLine     = 106 // characters of a line
)

// screen writes a statusReport.
type screen struct {
	strings.Builder
	unread map[string]string // why a part is missing or incomplete
	all    bool              // do not shorten lists and texts
}

// text returns the screen of 'gossip status'. With all, lists and texts are not shortened.
func (r statusReport) text(now time.Time, all bool) string {
	s := &screen{unread: r.Unread, all: all}
	s.section("Cluster", s.cluster(r.Cluster))
	members := s.counts(r.Members, "%[2]d %[1]s")
	s.section("Members", s.withUnreadReason(partMembers, members)...)
	versions := s.counts(r.Versions, "%s on %d")
	s.section("Versions", cmp.Or(versions, "unknown; this agent: "+s.name(r.Cluster.Version)))

	listSection(s, "Services", partServices, r.Services, statusServices,
		suggest.Command("gossip service ls -all"), s.serviceRow)
	if len(r.Routes) > 0 {
		listSection(s, "Routes", partAgent, r.Routes, statusRows,
			suggest.Command("gossip status -all"), func(v api.BalancerRoute) []string {
				return []string{s.name(v.Route), s.name(v.Service)}
			})
	}
	listSection(s, "Deployed", partDeployed, r.Deployed, statusRows,
		suggest.Command("gossip status -all"), func(d deployedValue) []string {
			return []string{s.serviceOrKey(d.Key), s.name(valueText(d)), deployedText(d, now)}
		})
	listSection(s, "Rollouts", partRollouts, r.Rollouts, statusRows,
		suggest.Command("gossip rollout ls"), func(v runningRollout) []string {
			return []string{s.serviceOrKey(v.Key), s.name(cmp.Or(v.Candidate, "(new value)")), describe.RolloutHeadline(v.Rollout)}
		})
	listSection(s, "Sites", partSites, r.Sites, statusRows,
		suggest.Command("gossip sites"), func(v api.Site) []string {
			return []string{s.name(v.Name), output.Clean(string(v.State)), output.Counted(v.Instances, "instance")}
		})
	s.unchecked()

	switch {
	case len(r.Attention) > 0:
		s.attention(r.Attention)
	case len(r.Unread) > 0:
		s.WriteString("\nNo problem in the parts that could be read. The others are unknown.\n")
	default:
		s.WriteString("\nNothing needs attention.\n")
	}
	return s.String()
}

// serviceRow returns the name of a service, its available instances, and notes: the states of those
// that do not serve, and what load balancers report.
func (s *screen) serviceRow(v serviceStatus) []string {
	notServing := map[string]int{}
	for state, n := range v.States {
		if state != service.StateServing {
			notServing[string(state)] = n
		}
	}

	notes := s.counts(notServing, "%[2]d %[1]s")
	if v.RequestsFail {
		notes += ", requests fail"
	} else if v.Uncounted {
		notes += ", requests not counted"
	}

	available := fmt.Sprintf("%d of %d available", v.Available, v.Instances)
	return []string{s.name(v.Name), available, strings.TrimPrefix(notes, ", ")}
}

// serviceOrKey returns the name of the service if key has its release, and otherwise the key.
func (s *screen) serviceOrKey(key string) string {
	return s.name(cmp.Or(phrase.Service(key), key))
}

// fit escapes the control characters of a text, and shortens it to most characters unless s.all is
// set.
func (s *screen) fit(text string, most int) string {
	runes := []rune(output.EscapeControls(output.Clean(text)))
	if s.all || len(runes) <= most {
		return string(runes)
	}
	return string(runes[:most-3]) + "..."
}

func (s *screen) name(text string) string { return s.fit(text, statusName) }

func (s *screen) section(label string, lines ...string) {
	for _, line := range lines {
		fmt.Fprintf(s, "%-9s %s\n", label, s.fit(line, statusLine))
		label = ""
	}
}

// withUnreadReason adds to the lines of a part why it is missing or incomplete.
func (s *screen) withUnreadReason(part, lines string) []string {
	switch reason := s.unread[part]; {
	case reason == "":
		return strings.Split(cmp.Or(lines, "none"), "\n")
	case lines == "":
		return []string{"unknown: " + reason}
	default:
		return append(strings.Split(lines, "\n"), "incomplete: "+reason)
	}
}

// listSection writes a section with a row for each item. After most rows, it names the command that
// lists the others, unless only one is left.
func listSection[T any](s *screen, label, part string, items []T, most int, command string, row func(T) []string) {
	var rows [][]string
	more := ""
	for i, item := range items {
		if i == most && len(items) > most+1 && !s.all {
			more = fmt.Sprintf("\n%d more: %s", len(items)-most, command)
			break
		}
		rows = append(rows, row(item))
	}
	s.section(label, s.withUnreadReason(part, output.Columns(rows)+more)...)
}

// counts lists the largest numbers first. The format gets the name and its number.
func (s *screen) counts(numbers map[string]int, format string) string {
	names := slices.SortedFunc(maps.Keys(numbers), func(a, b string) int {
		return cmp.Or(numbers[b]-numbers[a], strings.Compare(a, b))
	})
	for i, name := range names {
		names[i] = fmt.Sprintf(format, s.name(name), numbers[name])
	}
	if s.all {
		return strings.Join(names, ", ")
	}
	return phrase.Some(names)
}

func (s *screen) cluster(c clusterStatus) string {
	text := cmp.Or(s.name(c.Name), "without a name")
	if !c.Encrypted {
		text += ", not encrypted"
	} else {
		text += ", encrypted"
	}
	if c.Datacenter != "" {
		text += ", site " + s.name(c.Datacenter)
	}

	text += "; the agent " + s.name(c.Agent)
	switch {
	case c.Ready == nil:
		return text + " runs Serf"
	case *c.Ready:
		return text + " is ready"
	}
	return text + " is NOT READY"
}

// unchecked names the parts without a section of their own that could not be read, by reason.
func (s *screen) unchecked() {
	var reasons []string
	parts := map[string][]string{}
	for _, part := range []string{partVersions, partAgent, partEntries, partFailover} {
		if reason := s.unread[part]; reason != "" {
			if parts[reason] == nil {
				reasons = append(reasons, reason)
			}
			parts[reason] = append(parts[reason], part)
		}
	}

	for i, reason := range reasons {
		reasons[i] = strings.Join(parts[reason], ", ") + ": " + reason
	}
	s.section("Unchecked", reasons...)
}

func (s *screen) attention(list []problems.Problem) {
	s.WriteString("\nNeeds attention\n")
	for i, f := range list {
		if i == statusFindings && !s.all {
			fmt.Fprintf(s, "  %d more: %s\n", len(list)-i, suggest.Command("gossip status -all"))
			break
		}

		most := 2 * statusLine
		if f.Check == balancer.Check { // its cause is at the end
			most *= 2
		}
		fmt.Fprintf(s, "  %-7s %s\n", s.name(string(f.Level)), s.fit(f.Text, most))
		remedy := cmp.Or(f.Remedy, "run `"+suggest.Command("gossip doctor")+"`")
		fmt.Fprintf(s, "%10s-> %s\n", "", output.EscapeControls(output.Clean(remedy)))
	}
}
