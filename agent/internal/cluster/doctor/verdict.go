package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// Case is one member with the findings about it.
type Case struct {
	Member
	Findings []api.Finding
}

// Faulty reports whether any finding is a fault.
func Faulty(findings []api.Finding) bool {
	return slices.ContainsFunc(findings, func(f api.Finding) bool { return f.Level == api.LevelFault })
}

// Verdict returns a summary in a few sentences, the most important one first. If a check fails with
// all members, the problem is on this host.
func Verdict(local []api.Finding, cases []Case) []string {
	var lines []string
	tested := len(cases)
	common := map[string]bool{}
	for _, check := range []string{"udp", "tcp", "size", "clock"} {
		n := 0
		for _, c := range cases {
			if slices.ContainsFunc(c.Findings, func(f api.Finding) bool { return f.Check == check && f.Level == api.LevelFault }) {
				n++
			}
		}
		if n >= 2 && n == tested {
			common[check] = true
			name := strings.ToUpper(check)
			if check == "size" {
				name = "The test of large packets"
			}
			lines = append(lines, fmt.Sprintf("%s fails with all %d members that were tested: the cause is most likely at this agent or its host.", name, n))
		}
	}
	for _, f := range local {
		if f.Check == checkMembers {
			lines = append(lines, f.Text+".")
		} else if f.Level == api.LevelFault || aboutStore(f) || f.Check == checkSeeds || f.Check == checkFamilies ||
			f.Check == checkData || (f.Check == checkSites || f.Check == checkFailover) && f.Level != api.LevelOK {
			lines = append(lines, fmt.Sprintf("This agent: %s: %s.", f.Check, f.Text))
		}
	}
	faulty := 0
	for _, c := range cases {
		var own []string
		for _, f := range c.Findings {
			if f.Level == api.LevelFault && !common[f.Check] && !aboutStore(f) {
				own = append(own, f.Check)
			}
		}
		if len(own) > 0 {
			trouble := "faults in " + strings.Join(own, ", ")
			if way := c.OneWay(); way != "" && own[0] == "udp" {
				trouble = fmt.Sprintf("packets %s it are lost (%s)", way, strings.Join(own, ", "))
			} else if own[0] == "size" {
				trouble = fmt.Sprintf("large packets are lost (%s)", strings.Join(own, ", "))
			}
			lines = append(lines, fmt.Sprintf("%s: %s.", c.Name, trouble))
		}
		if Faulty(c.Findings) {
			faulty++
		}
	}
	lines = append(lines, storeVerdict(cases)...)
	switch {
	case faulty > 0:
		lines = append(lines, fmt.Sprintf("%d of %d members tested are healthy as seen from here.", tested-faulty, tested))
	case Faulty(local):
	case tested == 0 && len(lines) > 0:
	case tested == 0:
		lines = append(lines, "This agent is healthy; there is no other member to test.")
	case tested == 1:
		lines = append(lines, "No fault found between this agent and "+cases[0].Name+".")
	default:
		lines = append(lines, fmt.Sprintf("No fault found between this agent and the %d members tested.", tested))
	}
	return lines
}

// storeVerdict returns one sentence for all members with the same finding about their store.
func storeVerdict(cases []Case) []string {
	var texts []string
	names := map[string][]string{}
	for _, c := range cases {
		for _, f := range c.Findings {
			if !aboutStore(f) {
				continue
			}
			text := f.Check + ": " + f.Text
			if names[text] == nil {
				texts = append(texts, text)
			}
			names[text] = append(names[text], c.Name)
		}
	}
	for i, text := range texts {
		texts[i] = fmt.Sprintf("%s: %s.", phrase.Some(names[text]), text)
	}
	return texts
}
