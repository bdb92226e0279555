package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/rollout/kind"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/update/balancer"
	"github.com/gossip/gossip/agent/service"
)

// Limits that keep the status on one screen: rows of a list, and characters of a text.
const (
	statusServices, statusFindings, statusRows = 5, 5, 3
	statusName, statusLine                     = 40, 106
)

// screen writes a statusReport.
type screen struct {
	strings.Builder
	unread map[string]string
	all    bool
}

func (r statusReport) text(now time.Time, all bool) string {
	s := &screen{unread: r.Unread, all: all}
	s.section("Cluster", s.cluster(r.Cluster))
	s.section("Members", s.qualified(partMembers, s.counts(r.Members, "%[2]d %[1]s"))...)
	s.section("Versions", cmp.Or(s.counts(r.Versions, "%s on %d"), "unknown; this agent: "+s.name(r.Cluster.Version)))
	listSection(s, "Services", partServices, r.Services, statusServices, "gossip service ls -all", func(v serviceStatus) []string {
		others := map[string]int{}
		for state, n := range v.States {
			if state != service.StateServing {
				others[string(state)] = n
			}
		}
		notes := s.counts(others, "%[2]d %[1]s")
		if v.RequestsFail {
			notes += ", requests fail"
		} else if v.Uncounted {
			notes += ", requests not counted"
		}
		return []string{s.name(v.Name), fmt.Sprintf("%d of %d available", v.Available, v.Instances), strings.TrimPrefix(notes, ", ")}
	})
	listSection(s, "Deployed", partDeployed, r.Deployed, statusRows, "gossip status -all", func(d deployedValue) []string {
		return []string{s.name(cmp.Or(phrase.Service(d.Key), d.Key)), s.name(valueText(d)), deployedText(d, now)}
	})
	listSection(s, "Rollouts", partRollouts, r.Rollouts, statusRows, "gossip rollout ls", func(v runningRollout) []string {
		return []string{s.name(cmp.Or(phrase.Service(v.Key), v.Key)), s.name(cmp.Or(v.Candidate, "(new value)")), rolloutHeadline(v.Rollout)}
	})
	listSection(s, "Sites", partSites, r.Sites, statusRows, "gossip sites", func(v api.Site) []string {
		return []string{s.name(v.Name), clean(string(v.State)), counted(v.Instances, "instance")}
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

// fit makes a text harmless, and shortens it to one line.
func (s *screen) fit(text string, most int) string {
	runes := []rune(harmless(clean(text)))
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

// qualified adds to the lines of a part why it is missing or incomplete.
func (s *screen) qualified(part, lines string) []string {
	switch reason := s.unread[part]; {
	case reason == "":
		return strings.Split(cmp.Or(lines, "none"), "\n")
	case lines == "":
		return []string{"unknown: " + reason}
	default:
		return append(strings.Split(lines, "\n"), "incomplete: "+reason)
	}
}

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
	s.section(label, s.qualified(part, columns(rows)+more)...)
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

func valueText(d deployedValue) string {
	if d.Size == nil && phrase.Service(d.Key) != "" {
		return "(no release)"
	}
	if d.Size == nil {
		return "(no value)"
	}
	return cmp.Or(d.Value, "("+counted(*d.Size, "byte")+")")
}

func deployedText(d deployedValue, now time.Time) string {
	var parts []string
	if r := d.Promoted; r != nil && r.Options.Deploy {
		verb := "deployed "
		switch kind.OfRollout(*r) {
		case kind.Restart:
			verb = "restarted "
		case kind.Repair:
			verb = "repaired "
		}
		parts = append(parts, verb+agoText(now.Sub(r.Ended))) // its number of hosts lacks those added since
		// An undo or a repair is promoted although hosts have failed.
		if r.Code != "" {
			parts = append(parts, r.Reason)
		}
	} else if r != nil {
		target := ""
		if r.Options.Service != "" {
			target = " of " + r.Options.Service
		} else if len(r.Options.Tags) > 0 {
			target = " with " + pairs(r.Options.Tags)
		}
		parts = append(parts, fmt.Sprintf("rolled out to %d of %s%s %s", r.Updated, counted(r.Total, "member"), target, agoText(now.Sub(r.Ended))))
	} else if d.Size != nil {
		parts = append(parts, "written for all members "+agoText(now.Sub(d.Time)))
	}
	if d.NoHosts {
		parts = append(parts, "no host")
	} else if len(d.Differs) > 0 {
		parts = append(parts, "differs on "+phrase.Some(d.Differs))
	}
	if d.Later != nil {
		later := "later rollout: "
		result := string(d.Later.State)
		if phrase.Service(d.Key) != "" && d.Size == nil {
			later = "first deploy: "
		} else if phrase.Service(d.Key) != "" {
			later = "later deploy: "
		}
		if len(d.ReturnFailed) > 0 {
			result = "rollback failed on " + phrase.Some(d.ReturnFailed)
		}
		parts = append(parts, later+result)
	}
	return clean(strings.Join(parts, "; "))
}

func agoText(age time.Duration) string {
	switch {
	case age < time.Minute:
		return "just now"
	case age < 2*time.Hour:
		return fmt.Sprintf("%d min ago", age/time.Minute)
	case age < 48*time.Hour:
		return fmt.Sprintf("%d h ago", age/time.Hour)
	}
	return fmt.Sprintf("%d days ago", age/(24*time.Hour))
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
			fmt.Fprintf(s, "  %d more: gossip status -all\n", len(list)-i)
			break
		}
		most := 2 * statusLine
		if f.Check == balancer.Check { // its cause is at the end
			most *= 2
		}
		fmt.Fprintf(s, "  %-7s %s\n", s.name(string(f.Level)), s.fit(f.Text, most))
		fmt.Fprintf(s, "%10s-> %s\n", "", harmless(clean(cmp.Or(f.Remedy, "run `gossip doctor`"))))
	}
}
