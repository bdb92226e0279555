package trust

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// A newcomer is an instance that begins to serve, or that serves with other tags or another priority.
// It may be a promoted standby, so the instances that have failed around that time are not its equals
// (hold_most_instances.go).

// Newcomers returns the services in lower case that have got a newcomer between two views. The return
// of a failed member brings none, and neither does a check that passes again after timeouts: both
// happen all the time on overloaded hosts.
func Newcomers(old, next *view.Snapshot) (services []string) {
	for was, is := range view.Changes(old.Nodes(), next.Nodes()) {
		if is == nil || is.Status == view.StatusLeft {
			continue
		}
		if was == nil || was.Status == view.StatusLeft {
			was = &view.Member{}
		}

		services = appendNewcomers(services, was.Registered, is.Registered)
		if !maps.Equal(was.Tags, is.Tags) {
			before, _ := service.FromTags(was.Tags) // the DNS server logs tags that cannot be read
			after, _ := service.FromTags(is.Tags)
			services = appendNewcomers(services, before, after)
		}
	}
	slices.Sort(services)
	return slices.Compact(services)
}

// appendNewcomers appends the service of each newcomer between two lists that are sorted by ID.
func appendNewcomers(services []string, before, after []service.Instance) []string {
	for _, i := range after {
		for len(before) > 0 && before[0].ID < i.ID {
			before = before[1:]
		}
		continues := len(before) > 0 && servedAlike(before[0], i)
		if !continues && mayServe(i) {
			services = append(services, strings.ToLower(i.Name))
		}
	}
	return services
}

// servedAlike reports whether was is an earlier state of the instance is, in which it had the same role.
func servedAlike(was, is service.Instance) bool {
	sameRole := was.Name == is.Name && was.Priority == is.Priority && slices.Equal(was.Tags, is.Tags)
	return was.ID == is.ID && sameRole && (mayServe(was) || was.TimedOut)
}

// NoteNewcomers records a result of Newcomers.
func (t *Tracker) NoteNewcomers(now time.Time, services []string) {
	for _, name := range services {
		t.newcomers[name] = now
	}
}

// Steady reports whether a service in lower case has got no newcomer after a time. That time must be at
// most Burst before a failure that can still be held.
func (t *Tracker) Steady(name string, since time.Time) bool {
	return !t.newcomers[name].After(since)
}

// forgetNewcomers removes the times that no hold depends on.
func (t *Tracker) forgetNewcomers(now time.Time) {
	maps.DeleteFunc(t.newcomers, func(_ string, at time.Time) bool { return now.Sub(at) > t.cfg.HoldLimit+Burst })
}
