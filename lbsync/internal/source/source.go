// Package source follows the members through a gossip or Serf agent, and decides how far its
// view can be trusted. No other package connects to an agent.
package source

import (
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/guard"
	"github.com/gossip/gossip/lbsync/internal/config"
)

func clientConfig(cfg config.Source) client.Config {
	return client.Config{
		Addr:        cfg.Address,
		AuthKey:     cfg.Key,
		AuthKeyFile: cfg.KeyFile,
		Timeout:     cfg.Timeout,
		TLS:         client.TLSFiles{CA: cfg.CA, Cert: cfg.ClientCert, Key: cfg.ClientKey},
	}
}

// Trust returns why failed members must not be removed now, as a clause; empty if they may.
// until is when this ends without an event, or zero.
//
// The view is not trusted:
//   - without a connection to the agent;
//   - for settle after connecting, because the agent may have just started;
//   - if the agent reports that it has not joined;
//   - with a Serf agent, which reports nothing, if most members failed at the same time.
func Trust(view client.View, failures Failures, settle time.Duration, now time.Time) (why string, until time.Time) {
	if !view.Connected {
		if view.Err != nil {
			return fmt.Sprintf("cannot reach the agent: %v", view.Err), time.Time{}
		}
		return "cannot reach the agent", time.Time{}
	}
	if until := view.Since.Add(settle); now.Before(until) {
		return fmt.Sprintf("the list of members may be incomplete for %v after connecting", settle), until
	}

	if c := view.Confidence; c != nil {
		// A gossip agent that has joined is trusted even while it is isolated: it probes the
		// instances of failed members, and holds those that may still work.
		if c.Synced {
			return "", time.Time{}
		}
		return c.Distrust(), time.Time{}
	}

	if n := failures.together(); n > 0 {
		why = fmt.Sprintf("%d members failed at the same time and %d are alive, so the agent may be isolated",
			n, alive(view))
		return why, time.Time{}
	}
	return "", time.Time{}
}

// JoinedConnection returns decide.View.Connection.
func JoinedConnection(view client.View) time.Time {
	if !view.Connected || view.Confidence == nil || !view.Confidence.Synced {
		return time.Time{}
	}
	return view.Since
}

// Measured reports whether the agent decides by probes which instances of failed members it holds.
func Measured(view client.View) bool { return view.Confidence != nil && view.Confidence.Measured }

// Isolation returns the agent's report that it is isolated, as a clause; empty if it reports none.
func Isolation(view client.View) string {
	if c := view.Confidence; view.Connected && c != nil && c.Isolated {
		return c.Distrust()
	}
	return ""
}

// NoSites reports whether the view is from a Serf agent, which does not know sites.
func NoSites(view client.View) bool { return view.Node != "" && view.Datacenter == "" }

// Unnamed reports whether the site of the agent has the default name.
func Unnamed(view client.View) bool { return view.Datacenter == "dc1" }

// Burst is the time within which failures count as simultaneous.
const Burst = time.Minute

// Failures are the failed members by name. They are saved across restarts, because a Serf agent
// does not report when a member failed.
type Failures map[string]Failure

// Failure is a failed member.
type Failure struct {
	Since time.Time `json:"since,omitzero"` // zero if it failed before the first view
	// Together means that it failed with so many others that the agent may be isolated.
	Together bool `json:"together,omitempty"`
}

// Update returns the failed members of the local site in a newer view. It marks them as Together if
// so many have failed at once that the agent may be isolated. The mere number of failed members
// would not show that, because Serf lists them for a day. f is nil before the first view.
func (f Failures) Update(view client.View, now time.Time) Failures {
	if !view.Connected {
		return f
	}

	firstView := f == nil
	next := Failures{}
	for _, m := range view.Members {
		if m.Status != "failed" || m.Site != "" {
			continue
		}
		failure, known := f[m.Name]
		switch {
		case known:
			// It keeps the time of its failure.
		case m.Since > 0: // the agent reports the time
			failure.Since = time.Unix(int64(m.Since), 0)
		case !firstView: // it has failed since the last view
			failure.Since = now
		}
		next[m.Name] = failure
	}

	next.markTogether(alive(view), now)
	return next
}

// markTogether sets Together for the simultaneous failures if they are so many that the agent may
// be isolated. Otherwise it clears all marks.
func (f Failures) markTogether(aliveMembers int, now time.Time) {
	// An isolation can last longer than Burst, so a failure that has the mark keeps counting.
	simultaneous := func(failure Failure) bool { return failure.Together || now.Sub(failure.Since) < Burst }
	lost := 0
	for _, failure := range f {
		if simultaneous(failure) {
			lost++
		}
	}

	isolated := guard.Isolated(aliveMembers, lost)
	for name, failure := range f {
		failure.Together = isolated && simultaneous(failure)
		f[name] = failure
	}
}

func (f Failures) together() (n int) {
	for _, failure := range f {
		if failure.Together {
			n++
		}
	}
	return n
}

func alive(view client.View) (n int) {
	for _, m := range view.Members {
		if m.Status == "alive" && !m.External {
			n++
		}
	}
	return n
}
