package membership

import (
	"fmt"
	"time"
)

// Guard rejects member lists that are probably wrong. lbsync and DNS keep their last result in this
// case. A data source has none, so it fails.
type Guard struct {
	MinAlive       int64         // minimum number of alive members; 0 means no minimum
	MaxAge         time.Duration // maximum time since the last contact with another member; 0 means no limit
	RefuseIsolated bool          // reject the view of an isolated agent, and of an unreachable site
}

// GuardError reports why a view was rejected.
type GuardError struct{ Reason string }

func (e *GuardError) Error() string { return "the member list was rejected by guard: " + e.Reason }

// SiteError reports that the instances of another site may be old or missing.
type SiteError struct{ Reason string }

func (e *SiteError) Error() string { return "the instances were rejected by guard: " + e.Reason }

// Check returns a [*GuardError] or a [*SiteError] if the view must not be used.
func (g Guard) Check(v View) error {
	if reason := g.distrust(v); reason != "" {
		return &GuardError{fmt.Sprintf("%s; it sees %s", reason, Summary(v.Members))}
	}
	if g.RefuseIsolated && v.SiteProblem != "" {
		return &SiteError{v.SiteProblem}
	}
	return nil
}

// distrust returns the reason why the view must not be used, or "".
func (g Guard) distrust(v View) string {
	alive := v.Counts()[Alive]
	switch {
	case g.RefuseIsolated && v.Distrust != "":
		return fmt.Sprintf("%s reports: %s", v.Observer, v.Distrust)
	case g.RefuseIsolated && v.Isolated():
		return v.Observer + " sees all other members as failed, so it is probably isolated"
	case alive < g.MinAlive:
		return fmt.Sprintf("%s sees %d alive members, but guard.min_alive is %d", v.Observer, alive, g.MinAlive)
	case g.MaxAge > 0 && v.SinceContact > g.MaxAge:
		return fmt.Sprintf("the last contact of %s with another member was %s ago, but "+
			"guard.max_view_age is %s", v.Observer, v.SinceContact, g.MaxAge)
	}
	return ""
}
