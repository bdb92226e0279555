package decide

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// OverrideKind is the kind of an Override.
type OverrideKind string

// Kinds of an Override.
const (
	Ack   OverrideKind = "ack"   // allow the held removals of Service that Set identifies
	Hold  OverrideKind = "hold"  // remove no server from Service, or do not change Target
	Drain OverrideKind = "drain" // drain Member of Service
)

// MaxOverrides is the maximum number of orders.
const MaxOverrides = 1000

// MaxOverrideTime is the maximum duration of an order.
const MaxOverrideTime = 30 * 24 * time.Hour

// Override is an order of an operator. It ends at Until.
type Override struct {
	Kind    OverrideKind `json:"kind"`
	Service string       `json:"service,omitempty"`
	Member  string       `json:"member,omitempty"`
	Target  string       `json:"target,omitempty"` // KIND/NAME
	Set     string       `json:"set,omitempty"`
	Ahead   bool         `json:"ahead,omitempty"` // accept an unknown Member
	Until   time.Time    `json:"until"`
}

func (o Override) String() string {
	words := []string{string(o.Kind)}
	for _, w := range []string{o.Service, o.Target, o.Member, o.Set} {
		if w != "" {
			words = append(words, w)
		}
	}
	return strings.Join(words, " ") + " until " + o.Until.UTC().Format(time.RFC3339)
}

func (o Override) same(p Override) bool {
	return o.Kind == p.Kind && o.Service == p.Service && o.Member == p.Member && o.Target == p.Target
}

// OverrideList contains the current orders. Its methods return new lists.
type OverrideList []Override

// Live returns the orders that have not ended.
func (l OverrideList) Live(at time.Time) OverrideList {
	orders := append(OverrideList{}, l...) // a copy that is never nil
	return slices.DeleteFunc(orders, func(o Override) bool { return !at.Before(o.Until) })
}

// Add adds an order, and replaces one of the same kind for the same object.
func (l OverrideList) Add(o Override) (OverrideList, error) {
	out := slices.DeleteFunc(slices.Clone(l), o.same)
	out = append(out, o)
	if len(out) > MaxOverrides {
		return l, fmt.Errorf("too many overrides (%d); end some with resume", MaxOverrides)
	}
	return out, nil
}

// Resume ends the orders for a service, one of its members, or a target, and returns their
// number.
func (l OverrideList) Resume(service, member, target string) (OverrideList, int) {
	hasSubject := service != "" || target != ""
	out := slices.DeleteFunc(slices.Clone(l), func(o Override) bool {
		memberMatches := member == "" || o.Member == member
		return hasSubject && o.Service == service && o.Target == target && memberMatches
	})
	return out, len(l) - len(out)
}

// Spent removes the acks of a service after use.
func (l OverrideList) Spent(service string) OverrideList {
	return slices.DeleteFunc(slices.Clone(l), func(o Override) bool { return o.Kind == Ack && o.Service == service })
}

// Services returns the orders for each service, and when the next order ends; zero if there is
// none.
func (l OverrideList) Services(at time.Time) (map[string]Overrides, time.Time) {
	out := map[string]Overrides{}
	var next time.Time
	for _, o := range l.Live(at) {
		if next.IsZero() || o.Until.Before(next) {
			next = o.Until
		}
		if o.Service == "" {
			continue // an order for a target
		}

		s := out[o.Service]
		switch o.Kind {
		case Ack:
			s.Ack = o.Set
		case Hold:
			s.Hold = "on hold by an operator until " + o.Until.UTC().Format(time.RFC3339)
		case Drain:
			if s.Drain == nil {
				s.Drain = map[string]bool{}
			}
			s.Drain[o.Member] = true
		}
		out[o.Service] = s
	}
	return out, next
}

// Held returns until when the target is on hold; zero if it is not.
func (l OverrideList) Held(target string, at time.Time) time.Time {
	for _, o := range l.Live(at) {
		if o.Kind == Hold && o.Target == target {
			return o.Until
		}
	}
	return time.Time{}
}
