// Package tagowner decides which tags of an agent a resource may set, delete or restore. Other
// resources, other configurations, people and the configuration of the agent also set tags, and
// Terraform destroys and creates resources of one apply in any order. The package does no I/O:
// package session reads and writes the tags.
package tagowner

import (
	"maps"
	"slices"
	"strings"
)

// Tags contains the tags that a resource owns.
type Tags struct {
	Set      map[string]string `json:"set"`                // values that the resource set
	Previous map[string]string `json:"previous,omitempty"` // earlier values, to be restored
}

// Others describes the other resources of the same run.
type Others struct {
	Wanted   func(key string) bool // whether one of them sets the tag
	Released map[string]Release    // tags that they released
}

// Release describes a tag that a resource gives up.
type Release struct {
	Value    string  // the value that the resource set
	Previous *string // the value before that; nil if there was none
}

// Change is a change from the owned tags to the wanted tags.
type Change struct {
	Owned     Tags
	Want      map[string]string
	Shown     map[string]string // the owned tags at the time of the plan; if nil, no change counts as new
	Overwrite bool              // overwrite existing tags with a different value
}

// Result contains the tags to change on the agent, and the tags that the resource then owns.
type Result struct {
	Set       map[string]string
	Delete    []string
	Owned     Tags
	Restored  []string // owned tags that were deleted since the plan
	Remaining []string // released tags that still exist afterwards, as KEY=VALUE
}

// ConflictError reports existing tags with a different value that the resource does not own, or
// that have changed since the plan.
type ConflictError struct {
	Tags      []string // as KEY=VALUE
	SincePlan bool
}

func (e *ConflictError) Error() string {
	if e.SincePlan {
		return "these tags have changed since the plan: " + strings.Join(e.Tags, ", ")
	}
	return "these tags already exist with another value: " + strings.Join(e.Tags, ", ")
}

// Plan compares the change with now, the current tags of the agent, and returns which tags to set
// and to delete. It can return a [*ConflictError]. All lists are sorted.
func (c Change) Plan(now map[string]string, others Others) (Result, error) {
	next := Result{Set: map[string]string{}, Owned: Tags{Set: c.Want, Previous: map[string]string{}}}
	changed, deleted := c.sincePlan(now, others)
	if len(changed) > 0 && !c.Overwrite {
		return Result{}, &ConflictError{Tags: changed, SincePlan: true}
	}
	next.Restored = deleted

	// Set the wanted tags, and record for each the value to restore when the resource releases it.
	var conflicts []string
	for _, key := range slices.Sorted(maps.Keys(c.Want)) {
		current, exists := now[key]
		if !exists || current != c.Want[key] {
			next.Set[key] = c.Want[key]
		}
		if !exists {
			continue // there is nothing to restore, even if the tag had a value once
		}

		_, owned := c.Owned.Set[key]
		released, handedOver := others.Released[key]
		switch {
		case owned: // the value to restore stays the same
			if previous, ok := c.Owned.Previous[key]; ok {
				next.Owned.Previous[key] = previous
			}
		case handedOver: // inherit the value that the other resource would have restored
			if released.Previous != nil {
				next.Owned.Previous[key] = *released.Previous
			}
		default: // something else has set the tag
			next.Owned.Previous[key] = current
			if current != c.Want[key] && !c.Overwrite {
				conflicts = append(conflicts, key+"="+current)
			}
		}
	}
	if len(conflicts) > 0 {
		return Result{}, &ConflictError{Tags: conflicts}
	}

	// Release the owned tags that are not wanted any more.
	for _, key := range missing(c.Owned.Set, c.Want) {
		current, exists := now[key]
		previous, hasPrevious := c.Owned.Previous[key]
		switch {
		case !exists, others.Wanted(key):
			// The tag is gone already, or it stays for another resource.
		case current != c.Owned.Set[key], hasPrevious && current == previous:
			// Something else has changed the tag, or it has its previous value already.
			next.Remaining = append(next.Remaining, key+"="+current)
		case hasPrevious:
			next.Set[key] = previous
			next.Remaining = append(next.Remaining, key+"="+previous)
		default:
			next.Delete = append(next.Delete, key)
		}
	}
	return next, nil
}

// sincePlan looks at the tags that the resource owns and still wants. It returns those that
// something else has changed (as KEY=VALUE) or deleted since Terraform's plan. It ignores a change
// to the wanted value, and tags that another resource of this run has released. Without c.Shown,
// there is nothing to compare with.
func (c Change) sincePlan(now map[string]string, others Others) (changed, deleted []string) {
	for _, key := range slices.Sorted(maps.Keys(c.Want)) {
		_, owned := c.Owned.Set[key]
		_, handedOver := others.Released[key]
		if c.Shown == nil || !owned || handedOver {
			continue
		}

		shown, existed := c.Shown[key]
		current, exists := now[key]
		switch {
		case exists == existed && current == shown:
			// The tag is as the plan has shown it.
		case !exists:
			deleted = append(deleted, key)
		case current != c.Want[key]:
			changed = append(changed, key+"="+current)
		}
	}
	return changed, deleted
}

// Released returns the tags that the resource gives up.
func (c Change) Released() map[string]Release {
	released := map[string]Release{}
	for _, key := range missing(c.Owned.Set, c.Want) {
		release := Release{Value: c.Owned.Set[key]}
		if previous, ok := c.Owned.Previous[key]; ok {
			release.Previous = &previous
		}
		released[key] = release
	}
	return released
}

// Undo is for a change that was rejected. Other resources may have left tags on the agent, because
// c was to take them over. Undo returns the change that releases these tags.
func (c Change) Undo(others Others) Change {
	left := Tags{Set: map[string]string{}, Previous: map[string]string{}}
	for _, key := range c.Taken() {
		if released, handed := others.Released[key]; handed {
			left.Set[key] = released.Value
			if released.Previous != nil {
				left.Previous[key] = *released.Previous
			}
		}
	}
	return Change{Owned: left}
}

// Taken returns the tags that the resource did not own before.
func (c Change) Taken() []string { return missing(c.Want, c.Owned.Set) }

// missing returns the keys of a that are not in b, sorted.
func missing(a, b map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(a)), func(key string) bool {
		_, ok := b[key]
		return ok
	})
}

// Shown reports whether tags contain the change.
func (r Result) Shown(tags map[string]string) bool {
	for key, value := range r.Set {
		if current, ok := tags[key]; !ok || current != value {
			return false
		}
	}
	return !slices.ContainsFunc(r.Delete, func(key string) bool {
		_, ok := tags[key]
		return ok
	})
}
