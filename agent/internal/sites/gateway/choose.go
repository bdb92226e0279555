package gateway

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/sites/record"
)

// usable returns the sources, which are agents of the other site, that may provide the copy now. It
// also updates the refusal of each source, and records in the report whether all are isolated.
func (l *link) usable(now time.Time, site *sites.Site) []*source {
	// With 'gossip sites accept', an operator allows another cluster to replace the copy. That
	// permission ends once a gateway writes the copy, because its link then identifies the cluster.
	if site.Writer != "" {
		l.accepted = nil
	}

	var usable, isolated []*source
	for _, s := range l.sources {
		if s.replica == nil { // not connected
			continue
		}
		s.refusal = l.refusal(s, site)
		silent := now.Sub(s.confirmed) >= lostTime
		if s.refusal != "" || silent {
			continue
		}

		switch {
		case s.confidence.Distrust() == "":
			usable = append(usable, s)
		case s.confidence.Synced && s.confidence.Isolated:
			// It is isolated in its site, and exports only the instances that it reaches.
			isolated = append(isolated, s)
		}
	}

	// Use isolated sources only if no gateway has a better one. site.Trusting lists the gateways
	// that have a source which is not isolated.
	onlyIsolated := len(usable) == 0 && len(isolated) > 0
	l.report.next.Isolated = onlyIsolated
	isOtherGateway := func(gateway string) bool { return gateway != l.cfg.Self }
	if onlyIsolated && !slices.ContainsFunc(site.Trusting, isOtherGateway) {
		usable = isolated
	}

	// Drop each source whose last answer is much older than the last answer of another source.
	behindAnother := func(s *source) bool {
		return slices.ContainsFunc(usable, func(other *source) bool {
			return other.confirmed.Sub(s.confirmed) > lateTime
		})
	}
	return slices.DeleteFunc(slices.Clone(usable), behindAnother)
}

// choose selects the source that provides the copy, describes it in the next report of the link,
// and passes its catalog to the writer.
func (l *link) choose(now time.Time, site *sites.Site) {
	usable := l.usable(now, site)
	l.updateCurrent(now, usable)

	var replicas []*replica
	next := &l.report.next
	if current := l.current; current != nil {
		replicas = append(replicas, current.replica)

		// updateCurrent can keep a source that is not usable, if there is no other. Only a usable
		// source confirms that the copy is current, and is described in the report.
		if slices.Contains(usable, current) {
			l.confirmed = current.confirmed
			l.report.sample = current.sample
			next.Store = current.store
			next.Scope = current.scope
			next.Exports = current.exports
			next.Screen = !current.sameHost // readers must then drop instances with local addresses
			next.Tokenless = current.token == "" && l.site.ClientCertFile == ""
		}

		// The writer also gets the catalogs of the other sources in the same cluster, because it
		// marks a node as failed only if none of the sources reaches that node.
		for _, s := range usable {
			if s != current && record.SameSite(s.sample, current.sample) {
				replicas = append(replicas, s.replica)
			}
		}
	}

	if l.site.AllowLocalAddresses {
		next.Screen = false
	}
	l.useReplicas(now, site, replicas)
}

// updateCurrent sets l.current to the source that provides the copy, or to nil if there is none.
func (l *link) updateCurrent(now time.Time, usable []*source) {
	current := l.current
	switch {
	case slices.Contains(usable, current):
		// Keep it, so that an older copy never replaces a newer one without need.
	case len(usable) > 0:
		l.current = usable[0]
	case current == nil:
		// There is still no source.
	case current.refusal != "":
		// The source has been refused, so also forget what it has reported about its cluster.
		l.current = nil
		l.confirmed = time.Time{}
		l.report.sample = nil
		l.report.next.Store = ""
	default:
		// No source is usable, for example because the current one has just become isolated. Keep it
		// for up to lostTime, while it is connected and synced. Its catalog still holds the members
		// that it has just marked as failed, which makes the better last copy.
		connected := current.replica != nil && slices.Contains(l.sources, current)
		lost := now.Sub(l.confirmed) >= lostTime
		if !connected || !current.confidence.Synced || lost {
			l.current = nil
		}
	}
}

// useReplicas gives the writer the catalogs of the sources, with that of the current source first.
func (l *link) useReplicas(now time.Time, site *sites.Site, replicas []*replica) {
	w := &l.writer
	if slices.Equal(replicas, w.sources) {
		return
	}

	switched := len(replicas) > 0 && (len(w.sources) == 0 || replicas[0] != w.sources[0])
	w.sources = replicas
	if switched {
		w.forgetSize()
	}

	if l.writing && switched {
		l.resync(now, site)
	} else if l.writing {
		w.enqueueAll()
	}
}
