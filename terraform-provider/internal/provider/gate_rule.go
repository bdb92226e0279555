package provider

import (
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
)

// gateRule decides whether enough members responded as expected.
type gateRule struct {
	expect     *regexp.Regexp // must match the whole response, without surrounding white space
	minCount   int            // 0 means no minimum
	minPercent float64        // of the queried members; 0 means no minimum
}

// required returns how many members must respond as expected. Without a minimum, all must. With
// two, the higher one applies. It is never 0, so that a query without recipients does not pass.
func (r gateRule) required(queried int) int {
	if r.minCount == 0 && r.minPercent == 0 {
		return max(queried, 1)
	}

	const tolerance = 1e-9 // a rounding error must not add a member
	byPercent := int(math.Ceil(r.minPercent*float64(queried)/100 - tolerance))
	return max(1, r.minCount, byPercent)
}

// evaluate applies the rule to the responses. It ignores responses of members that were not
// queried.
func (r gateRule) evaluate(queried []string, responses map[string][]byte) gateResult {
	result := gateResult{required: r.required(len(queried)), queried: len(queried)}
	for _, node := range slices.Sorted(slices.Values(queried)) {
		response, ok := responses[node]
		text := strings.TrimSpace(string(response))
		switch {
		case !ok:
			result.silent = append(result.silent, node)
		case r.expect.MatchString(text):
			result.expected = append(result.expected, node)
		default:
			result.unexpected = append(result.unexpected, node)
		}
	}
	return result
}

// admit returns the result of a gate without a query, before other conditions apply.
func (r gateRule) admit(members []string) gateResult {
	return gateResult{
		required: r.required(len(members)),
		queried:  len(members),
		expected: slices.Sorted(slices.Values(members)),
		noQuery:  true,
	}
}

// reject marks the members in faults as not passing, each with its reason. The result may lack such
// a member, for example if it failed before the query was sent. The member is then added to the
// total, which can raise the number of required members.
func (r gateRule) reject(result gateResult, faults map[string]string) gateResult {
	if result.rejected == nil {
		result.rejected = map[string]string{}
	}

	for node, why := range faults {
		counted := slices.Contains(result.unexpected, node) || result.rejected[node] != "" ||
			slices.Contains(result.expected, node) || slices.Contains(result.silent, node)
		if !counted {
			result.queried++
		}

		isNode := func(name string) bool { return name == node }
		result.expected = slices.DeleteFunc(result.expected, isNode)
		result.silent = slices.DeleteFunc(result.silent, isNode)
		result.unexpected = slices.DeleteFunc(result.unexpected, isNode)
		result.rejected[node] = why
	}

	result.required = r.required(result.queried)
	return result
}

// faultLines returns a sorted line for each member.
func faultLines(faults map[string]string) (lines []string) {
	for _, node := range slices.Sorted(maps.Keys(faults)) {
		lines = append(lines, "  - "+node+": "+faults[node])
	}
	return lines
}

// gateResult is the result of one query. Names are sorted.
type gateResult struct {
	required   int               // number of members that must pass
	queried    int               // number of all members of the gate
	expected   []string          // members that responded as expected
	unexpected []string          // members with other responses, which may quote a secret
	silent     []string          // members that did not respond
	rejected   map[string]string // why other members do not count
	noQuery    bool              // the gate checks only a service
	cannotPass bool              // waiting cannot make it pass
}

func (r gateResult) passed() bool { return len(r.expected) >= r.required }

// String says how many members responded as expected, and lists the others.
func (r gateResult) String() string {
	const maxMembers = 50 // of each kind
	var b strings.Builder
	verb := "responded as expected"
	if r.noQuery || len(r.rejected) > 0 {
		verb = "passed"
	}
	fmt.Fprintf(&b, "%d of %d members %s, %d required", len(r.expected), r.queried, verb, r.required)
	if r.queried == 0 {
		b.WriteString("; no alive member matches the filters")
	}

	for i, line := range faultLines(r.rejected) {
		if i == maxMembers {
			fmt.Fprintf(&b, "\n  - %d more did not pass", len(r.rejected)-maxMembers)
			break
		}
		b.WriteString("\n" + line)
	}
	for i, node := range r.unexpected {
		if i == maxMembers {
			fmt.Fprintf(&b, "\n  - %d more responded differently", len(r.unexpected)-maxMembers)
			break
		}
		fmt.Fprintf(&b, "\n  - %s: responded differently", node)
	}
	for i, node := range r.silent {
		if i == maxMembers {
			fmt.Fprintf(&b, "\n  - %d more did not respond", len(r.silent)-maxMembers)
			break
		}
		fmt.Fprintf(&b, "\n  - %s: no response", node)
	}
	return b.String()
}
