package dnsbridge

import (
	"fmt"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/guard"
	"github.com/gossip/gossip/dnsserver/zone"
)

// The maximum share of the published nodes that may be removed within a time window without having
// left. lbsync has the same defaults.
const (
	removalWindow = time.Minute
	removalRatio  = 0.5
)

// removals prevents mass removals at another DNS server. An agent that starts without a snapshot is
// alone until other members find it, and does not appear isolated. So nodes that it does not know
// must not be removed at once. It implements update.Guard.
type removals struct {
	holds   guard.Holds // a Limit of 0 means that nothing is held
	window  guard.Window
	members func() []*view.Member
}

func newRemovals(limit time.Duration, members func() []*view.Member) *removals {
	return &removals{
		holds:   guard.Holds{Limit: limit},
		window:  guard.Window{Length: removalWindow, Ratio: removalRatio},
		members: members,
	}
}

// Hold returns why the nodes in gone must not be removed yet, or "". of is the number of published
// nodes. It holds all removals if any is held: if a part of the view is wrong, all of it may be.
func (r *removals) Hold(gone []string, of int) string {
	if r.holds.Limit == 0 {
		return ""
	}
	now := time.Now()
	d := r.holds.Decide(now, guard.Request{
		Known:   true,
		Current: gone,
		Left:    r.left(gone),
		Budget:  r.window.Budget(now, of),
		Policy:  guard.Policy{NoFloor: true},
	})
	if len(d.Held) == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d nodes would go at once without having left", len(d.Held)+d.Failed, of)
}

// Gone counts removed nodes that did not leave.
func (r *removals) Gone(gone []string, of int) {
	r.window.Spend(time.Now(), of, len(gone)-len(r.left(gone)))
}

// left returns the nodes that announced their leave.
func (r *removals) left(labels []string) map[string]bool {
	if len(labels) == 0 {
		return nil
	}
	asked := make(map[string]bool, len(labels))
	for _, l := range labels {
		asked[l] = true
	}
	left := map[string]bool{}
	for _, m := range r.members() {
		if m.Status != view.StatusLeft && m.Status != view.StatusLeaving {
			continue
		}
		// A node with escapes in its label is also published as it was typed.
		for _, l := range []string{zone.MemberLabel(m.Name), strings.ToLower(m.Name)} {
			if asked[l] {
				left[l] = true
			}
		}
	}
	return left
}
