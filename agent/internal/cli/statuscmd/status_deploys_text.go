package statuscmd

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

func valueText(d deployedValue) string {
	if d.Size == nil && phrase.Service(d.Key) != "" {
		return "(no release)"
	}
	if d.Size == nil {
		return "(no value)"
	}
	return cmp.Or(d.Value, "("+output.Counted(*d.Size, "byte")+")")
}

// originTexts describes how and when a key got its value: by a deploy, another rollout, or a plain
// write.
func originTexts(d deployedValue, now time.Time) (parts []string) {
	r := d.Promoted // the rollout that has brought the value, or nil
	switch {
	case r != nil && r.Options.Deploy:
		verb := "deployed "
		switch kind.OfRollout(*r) {
		case kind.Restart:
			verb = "restarted "
		case kind.Repair:
			verb = "repaired "
		}
		// Show no number of hosts: the rollout does not count hosts that were added after it.
		parts = append(parts, verb+agoText(now.Sub(r.Ended)))

		// An undo or a repair can be promoted although hosts have failed. r.Code is then set, and
		// r.Reason describes the failure.
		if r.Code != "" {
			parts = append(parts, r.Reason)
		}

	case r != nil:
		target := ""
		if r.Options.Service != "" {
			target = " of " + r.Options.Service
		} else if len(r.Options.Tags) > 0 {
			target = " with " + output.Pairs(r.Options.Tags)
		}
		parts = append(parts, fmt.Sprintf("rolled out to %d of %s%s %s",
			r.Updated, output.Counted(r.Total, "member"), target, agoText(now.Sub(r.Ended))))

	case d.Size != nil: // the key has a value, but not from a rollout
		parts = append(parts, "written for all members "+agoText(now.Sub(d.Time)))
	}
	return parts
}

// deployedText returns the last column for a deployed value: its origin, the hosts that do not run
// it, and the state of a later rollout.
func deployedText(d deployedValue, now time.Time) string {
	parts := originTexts(d, now)

	if d.NoHosts {
		parts = append(parts, "no host")
	} else if len(d.Differs) > 0 {
		parts = append(parts, "differs on "+phrase.Some(d.Differs))
	}

	// d.Later is a rollout that has tried, or is trying, to replace the present value.
	if d.Later != nil {
		later := "later rollout: "
		isRelease := phrase.Service(d.Key) != ""
		hasValue := d.Size != nil
		if isRelease && !hasValue {
			later = "first deploy: "
		} else if isRelease {
			later = "later deploy: "
		}

		result := string(d.Later.State)
		if len(d.ReturnFailed) > 0 {
			result = "rollback failed on " + phrase.Some(d.ReturnFailed)
		}
		parts = append(parts, later+result)
	}
	return output.Clean(strings.Join(parts, "; "))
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
