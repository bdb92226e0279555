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

// Verdict returns a summary in a few sentences, the most important one first. local has the
// findings about this agent, and cases those about the tested members.
func Verdict(local []api.Finding, cases []Case) []string {
	var lines []string
	tested := len(cases)

	// If a check fails with each of several members, the problem is on this host.
	commonFaults := map[string]bool{}
	for _, check := range []string{"udp", "tcp", "size", "clock"} {
		if tested < 2 || !failsWithAll(cases, check) {
			continue
		}
		commonFaults[check] = true
		name := strings.ToUpper(check)
		if check == "size" {
			name = "The test of large packets"
		}
		lines = append(lines, fmt.Sprintf("%s fails with all %d members that were tested: "+
			"the cause is most likely at this agent or its host.", name, tested))
	}

	// The findings of this agent.
	for _, f := range local {
		if f.Check == checkMembers {
			lines = append(lines, f.Text+".")
		} else if belongsInVerdict(f) {
			lines = append(lines, fmt.Sprintf("This agent: %s: %s.", f.Check, f.Text))
		}
	}

	// The faults of single members.
	faulty := 0
	for _, c := range cases {
		if trouble := describeFaults(c, commonFaults); trouble != "" {
			lines = append(lines, fmt.Sprintf("%s: %s.", c.Name, trouble))
		}
		if Faulty(c.Findings) {
			faulty++
		}
	}
	lines = append(lines, storeVerdict(cases)...)

	// The closing sentence.
	switch {
	case faulty > 0:
		lines = append(lines, fmt.Sprintf("%d of %d members tested are healthy as seen from here.",
			tested-faulty, tested))
	case Faulty(local):
		// "No fault found" would contradict the fault of this agent above.
	case tested == 0 && len(lines) > 0:
		// A lone agent with findings above is not called healthy.
	case tested == 0:
		lines = append(lines, "This agent is healthy; there is no other member to test.")
	case tested == 1:
		lines = append(lines, "No fault found between this agent and "+cases[0].Name+".")
	default:
		lines = append(lines, fmt.Sprintf("No fault found between this agent and the %d members tested.", tested))
	}
	return lines
}

// failsWithAll reports whether each member has a fault in the check.
func failsWithAll(cases []Case, check string) bool {
	isFault := func(f api.Finding) bool { return f.Check == check && f.Level == api.LevelFault }
	for _, c := range cases {
		if !slices.ContainsFunc(c.Findings, isFault) {
			return false
		}
	}
	return true
}

// belongsInVerdict reports whether the summary quotes a finding about this agent.
func belongsInVerdict(f api.Finding) bool {
	switch f.Check {
	case checkSeeds, checkFamilies, checkData:
		return true
	case checkSites, checkFailover:
		return f.Level != api.LevelOK
	default:
		return f.Level == api.LevelFault || aboutStore(f)
	}
}

// describeFaults summarizes the faults of one member, or returns "" if it has none. It leaves out
// the checks in commonFaults and those of the store, which have their own sentences.
func describeFaults(c Case, commonFaults map[string]bool) string {
	var checks []string
	for _, f := range c.Findings {
		if f.Level == api.LevelFault && !commonFaults[f.Check] && !aboutStore(f) {
			checks = append(checks, f.Check)
		}
	}
	if len(checks) == 0 {
		return ""
	}

	// If the first fault has a known cause, name the cause.
	list := strings.Join(checks, ", ")
	direction := c.LostDirection()
	switch {
	case checks[0] == "udp" && direction != "":
		return fmt.Sprintf("packets %s it are lost (%s)", direction, list)
	case checks[0] == "size":
		return fmt.Sprintf("large packets are lost (%s)", list)
	default:
		return "faults in " + list
	}
}

// storeVerdict returns one sentence for all members with the same finding about their store.
func storeVerdict(cases []Case) []string {
	var texts []string             // in the order of their first appearance
	names := map[string][]string{} // the members, by text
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
