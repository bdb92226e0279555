// Package guard decides whether a change of membership may be applied or is held, and why. DNS,
// lbsync and the Terraform provider use it, so that an isolated or restarted agent, or many
// failures at once, never remove all servers.
//
// Additions are always allowed. Removals are checked in this order:
//
//   - If the view is not trusted, failed members are not removed.
//   - In one window of time, only a share of the members may be removed because they failed (see [Window]).
//   - The set never falls below its minimum, which is at least one unless the policy allows less.
//
// Members that left are removed even if the view is not trusted, but not below the minimum. With
// [Holds], removals are held only for a limited time.
//
// The package is pure: time is an argument. A [Window] and a [Holds] are not safe for concurrent
// use.
package guard

import (
	"fmt"
	"slices"
	"sort"
	"time"
)

// Policy has the operator's settings.
type Policy struct {
	// Min is the minimum size of the set. A smaller set is not reduced further. Values below 1
	// count as 1.
	Min int
	// AllowEmpty allows an empty set, in spite of Min, if all members have left.
	AllowEmpty bool
	// NoFloor disables the minimum: a trusted view may empty the set. DNS uses it, because it shows
	// failures at once.
	NoFloor bool
}

// Request is a change that a consumer wants to make. Lists may have any order and may contain
// duplicates. Names are case-sensitive.
type Request struct {
	// Known is true if Current was decided earlier, maybe by an earlier process. It is false for
	// the first decision, when nothing is known yet.
	Known bool
	// Current is the set in effect.
	Current []string
	// Wanted is the set according to the view.
	Wanted []string
	// Left are the members that announced their leave. An isolated agent cannot observe a leave by
	// mistake, so only the minimum holds their removal.
	Left map[string]bool
	// Distrust is the reason not to trust the view, as a clause such as "the agent is unreachable".
	// It is empty if the view is trusted.
	Distrust string
	// Budget is how many failed members may still be removed in this window, from [Window.Budget].
	// A negative number means no limit.
	Budget int
	Policy
}

// Rule is the rule that holds a removal. It is a label of metrics.
type Rule string

// Rules that hold removals.
const (
	RuleView     Rule = "view"        // the view is not trusted
	RuleBudget   Rule = "max_removal" // too many removals in this window
	RuleFloor    Rule = "min_servers"
	RuleOperator Rule = "operator" // for callers in which an operator can hold removals
)

// Held is a removal that is held.
type Held struct {
	Name   string
	Reason string // a clause such as "the agent is unreachable"
	Rule   Rule
}

// Decision is the result. All lists are sorted and without duplicates.
type Decision struct {
	// Apply is the set to put into effect: Wanted and the held members.
	Apply []string
	// Added and Removed are the differences between Current and Apply.
	Added, Removed []string
	// Failed is the number of members in Removed that had not left. Pass it to [Window.Spend].
	Failed int
	Held   []Held
	// Until is when the first of Held is released if nothing else changes. It is zero if time alone
	// releases none, and without [Holds].
	Until time.Time
	// Wait means that nothing may be put into effect yet, because the view is not trusted and there
	// is no earlier set. Apply is empty and must not be used.
	Wait bool
	// Reason summarises why removals are held, or why to wait. It is empty otherwise.
	Reason string
}

// Isolated reports whether the agent is probably isolated or restarted, rather than all lost
// members gone. Lost members are those that failed, and those that the agent no longer knows
// although they did not leave. The agent itself counts as alive.
func Isolated(alive, lost int) bool {
	leftAlone := lost > 0 && alive <= 1
	return lost > alive || leftAlone
}

// Decide determines how far a set of members, such as the servers of a load balancer, may change
// from r.Current to r.Wanted. Additions are always allowed. A removal can be held, which means that
// the member stays in the set for now.
//
// Unless Wait is set, Apply has all members of Wanted, and the held members of Current. Apply can be
// empty in three cases only: Current was empty, NoFloor is set, or AllowEmpty is set and all members
// of Current have left.
func Decide(r Request) Decision {
	if !r.Known && r.Distrust != "" {
		return Decision{Wait: true, Reason: "nothing is known from earlier, and " + r.Distrust}
	}

	current := sorted(r.Current)
	wanted := sorted(r.Wanted)
	d := Decision{Added: minus(wanted, current)}

	// Hold the removal of failed members if the view is not trusted, or the budget is spent.
	var failed, left []string // removals that are still allowed
	for _, name := range minus(current, wanted) {
		switch {
		case r.Left[name]:
			left = append(left, name)
		case r.Distrust != "":
			d.Held = append(d.Held, Held{name, r.Distrust, RuleView})
		case r.Budget >= 0 && len(failed) >= r.Budget:
			const reason = "as many as the removal limit allows were removed already in this window"
			d.Held = append(d.Held, Held{name, reason, RuleBudget})
		default:
			failed = append(failed, name)
		}
	}

	// Hold further removals until the set has its minimum size.
	floor := min(max(r.Min, 1), len(current))
	everyoneLeft := !slices.ContainsFunc(current, func(name string) bool { return !r.Left[name] })
	if r.NoFloor || (r.AllowEmpty && everyoneLeft) {
		floor = 0
	}
	reason := fmt.Sprintf("at least %d must stay", floor)
	holdUpToFloor := func(removals []string) (allowed []string) {
		for len(wanted)+len(d.Held) < floor && len(removals) > 0 {
			d.Held = append(d.Held, Held{removals[0], reason, RuleFloor})
			removals = removals[1:]
		}
		return removals
	}
	// Failed members are held before those that left, because they are more likely to return.
	failed = holdUpToFloor(failed)
	left = holdUpToFloor(left)

	sort.Slice(d.Held, func(i, j int) bool { return d.Held[i].Name < d.Held[j].Name })
	d.Failed = len(failed)
	d.Removed = sorted(append(failed, left...))
	d.Apply = slices.Clone(wanted)
	for _, h := range d.Held {
		d.Apply = append(d.Apply, h.Name)
	}
	slices.Sort(d.Apply)

	if len(d.Held) > 0 {
		d.Reason = fmt.Sprintf("%d of %d removals held: %s", len(d.Held), len(d.Held)+len(d.Removed), d.Held[0].Reason)
	}
	return d
}

// sorted returns a sorted copy without duplicates.
func sorted(names []string) []string {
	names = slices.Clone(names)
	slices.Sort(names)
	return slices.Compact(names)
}

// minus returns the elements of a that are not in b. Both must be sorted.
func minus(a, b []string) []string {
	var out []string
	for _, name := range a {
		if _, ok := slices.BinarySearch(b, name); !ok {
			out = append(out, name)
		}
	}
	return out
}
