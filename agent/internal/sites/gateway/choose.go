package gateway

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/sites/record"
)

// usable returns the sources that are current, and not late compared with the others. Isolated ones count
// only if no gateway has another, and if they export only the instances that they reach.
func (l *link) usable(now time.Time, site *sites.Site) []*source {
	if site.Writer != "" { // its link now identifies the site
		l.accepted = nil
	}
	var usable, isolated []*source
	for _, s := range l.sources {
		if s.replica == nil {
			continue
		}
		s.refusal = l.refusal(s, site)
		switch {
		case s.refusal != "" || now.Sub(s.confirmed) >= lostTime:
		case s.confidence.Distrust() == "":
			usable = append(usable, s)
		case s.confidence.Synced && s.confidence.Isolated && s.confidence.Measured:
			isolated = append(isolated, s)
		}
	}
	l.report.next.Isolated = len(usable) == 0 && len(isolated) > 0
	if l.report.next.Isolated && !slices.ContainsFunc(site.Trusting, func(gateway string) bool { return gateway != l.cfg.Self }) {
		usable = isolated
	}
	return slices.DeleteFunc(slices.Clone(usable), func(s *source) bool {
		return slices.ContainsFunc(usable, func(other *source) bool {
			return other.confirmed.Sub(s.confirmed) > lateTime
		})
	})
}

// choose keeps the current source while it is not late, so that an older copy never replaces a newer one
// without need.
func (l *link) choose(now time.Time, site *sites.Site) {
	usable := l.usable(now, site)
	switch c := l.current; {
	case slices.Contains(usable, c):
	case len(usable) > 0:
		l.current = usable[0]
	case c != nil && c.refusal != "":
		l.current = nil
		l.confirmed = time.Time{}
		l.report.sample = nil
		l.report.next.Store = ""
	// An isolated agent holds the members that it has just marked as failed. That is the better last copy.
	case c != nil && (c.replica == nil || !c.confidence.Synced || now.Sub(l.confirmed) >= lostTime || !slices.Contains(l.sources, c)):
		l.current = nil
	}
	var replicas []*replica
	next := &l.report.next
	if c := l.current; c != nil {
		replicas = append(replicas, c.replica)
		if slices.Contains(usable, c) {
			l.confirmed = c.confirmed
			l.report.sample = c.sample
			next.Store = c.store
			next.Scope = c.scope
			next.Exports = c.exports
			next.Screen = !c.sameHost
			next.Tokenless = c.token == "" && l.site.ClientCertFile == ""
		}
		for _, s := range usable {
			if s != c && record.SameSite(s.sample, c.sample) {
				replicas = append(replicas, s.replica)
			}
		}
	}
	next.Screen = next.Screen && !l.site.AllowLocalAddresses
	l.useReplicas(now, site, replicas)
}

func (l *link) useReplicas(now time.Time, site *sites.Site, replicas []*replica) {
	w := &l.writer
	if slices.Equal(replicas, w.sources) {
		return
	}
	switched := len(replicas) > 0 && (len(w.sources) == 0 || replicas[0] != w.sources[0])
	w.sources = replicas
	if switched {
		w.room = -1
		w.measured = time.Time{}
	}
	if l.writing && switched {
		l.resync(now, site)
	} else if l.writing {
		w.changedAll()
	}
}
