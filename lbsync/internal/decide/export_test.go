package decide

import (
	"time"

	"github.com/gossip/gossip/lbsync/internal/probe"
)

// SkipNothing makes the next step decide for every service, with a new index.
func (d *Decider) SkipNothing() { d.view.index = nil }

// EqualRoles decides whether roles must be saved again.
var EqualRoles = Roles.equal

// IsUnreachable applies the rule for held servers to attempts that follow each other at its interval.
func IsUnreachable(attempts []error, isolated bool) bool {
	at := time.Unix(1, 0)
	held := heldPort{probed: at}
	var port probe.Result
	for _, err := range attempts {
		at = at.Add(heldProbeInterval)
		port = port.After(at, at, err)
		held.observe(at, port)
	}
	return held.unreachable(at, isolated)
}
