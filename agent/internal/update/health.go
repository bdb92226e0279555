package update

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/service"
)

// CheckError is a check that does not pass.
type CheckError struct {
	Instance string // ID of the service
	Check    string // name
	Output   string // printable and shortened
}

func (e *CheckError) Error() string {
	return fmt.Sprintf("check %q of %s does not pass: %s", e.Check, e.Instance, e.Output)
}

func checkError(s registry.Service, c registry.Check, output string) *CheckError {
	return &CheckError{s.ID, c.Name, check.Shorten(cmp.Or(output, "no output"), maxOutput)}
}

// Health is the raw health of the instances of a service on this agent. Thresholds, damping, drains
// and maintenance do not affect it.
type Health struct {
	Instances int // 0 if this agent does not have the service
	Checks    int // of these instances, without those of the node
	// Failure is a check of an instance or of the node whose last run failed, or that is critical
	// before its first run. It is nil if there is none.
	Failure *CheckError
}

// Health returns the health of the instances with a name or ID, and a channel that is closed when
// it may have changed.
func (up *Updater) Health(nameOrID string) (Health, <-chan struct{}) {
	all, _, next := up.cfg.Registry.Watch()
	var h Health
	for _, s := range all {
		if !matches(s, nameOrID) {
			continue
		}
		h.Instances++
		for _, c := range s.Checks {
			if c.ServiceID != "" {
				h.Checks++
			}
			if h.Failure == nil && !healthy(cmp.Or(c.Raw, c.Result.Status)) {
				h.Failure = checkError(s, c, c.Output)
			}
		}
	}
	return h, next
}

func matches(s registry.Service, nameOrID string) bool { return s.Name == nameOrID || s.ID == nameOrID }

func healthy(s service.Status) bool { return s == service.Passing || s == service.Warning }

// unverified returns why the instances with these IDs are not known to be healthy, or nil.
func unverified(all []registry.Service, ids []string) error {
	for _, id := range ids {
		at := slices.IndexFunc(all, func(s registry.Service) bool { return s.ID == id })
		if at < 0 {
			return &CheckError{id, "registration", "the service was deregistered during the update"}
		}
		for _, c := range all[at].Checks {
			switch own := c.ServiceID != ""; {
			case own && c.Raw == "":
				return checkError(all[at], c, "no result since the update")
			case own && healthy(c.Raw) && !healthy(c.Result.Status):
				return checkError(all[at], c, fmt.Sprintf("%d of %d successes (success_before_passing)", c.Successes, c.SuccessBeforePassing))
			case own && !healthy(c.Raw), !healthy(c.Result.Status):
				return checkError(all[at], c, c.Output)
			}
		}
	}
	return nil
}
