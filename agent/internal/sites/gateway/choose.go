package gateway

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/sites/record"
)

// kinship is how a source is related to the cluster that the copy is from.
type kinship struct {
	// refusal is why the source may not replace the copy, or "".
	refusal string
	// accepted means that its address has led to that cluster. If all members of a site are replaced, it
	// still does.
	accepted bool
	// rivalSince is since when it has been another cluster while the site was up. After rivalTime, an
	// outage no longer gives it the name of the site.
	rivalSince time.Time
	rival      bool
}

// rivalTime is longer than a site stays up after its addresses were changed on purpose.
const rivalTime = 2 * lostTime

// The values of kinship.refusal.
const (
	otherCluster = "this agent has no member in common with the one that the copy is from; correct the address, or rename one site"
	rivalCluster = "this agent was another cluster while the site was up; to follow it nevertheless, reload this gateway"
	loneAgent    = "this agent knows no other member of its site; give it seeds, or let it join"
)

// identify updates the kinship of a connected source. sample is that of the copy.
func (l *link) identify(now time.Time, s *source, site *sites.Site, sample []uint32) {
	k, followed := &s.kinship, s == l.current
	switch related := len(sample) > 0 && record.SameSite(s.sample, sample); {
	case followed && l.writing:
		k.refusal = ""
	case !followed && len(s.sample) == 1 && len(sample) > 1 && (related || k.accepted): // it has lost its data
		k.refusal = loneAgent
	case related:
		*k = kinship{accepted: true}
	case len(sample) > 0 && (site.Writer != "" || !k.accepted):
		k.refusal = otherCluster
		if site.State != api.SiteUp || k.rivalSince.IsZero() {
			k.rivalSince = now
		}
		k.rival = k.rival || now.Sub(k.rivalSince) >= rivalTime
	case k.rival:
		k.refusal = rivalCluster
	default:
		k.refusal = ""
	}
	k.accepted = k.accepted && !k.rival || followed && l.writing
}

// usable returns the sources that are current, and not late compared with the others.
func (l *link) usable(now time.Time, site *sites.Site) []*source {
	var usable []*source
	sample := site.Sample
	if l.writing { // newer than the sample in the store
		sample = l.report.sample
	}
	for _, s := range l.sources {
		if s.replica == nil {
			continue
		}
		if l.identify(now, s, site, sample); s.refusal == "" && s.confidence.Distrust() == "" && now.Sub(s.confirmed) < lostTime {
			usable = append(usable, s)
		}
	}
	return slices.DeleteFunc(slices.Clone(usable), func(s *source) bool {
		return slices.ContainsFunc(usable, func(other *source) bool { return other.confirmed.Sub(s.confirmed) > lateTime })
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
		l.current, l.confirmed, l.report.sample, c.accepted = nil, time.Time{}, nil, false
	// An isolated agent holds the members that it has just marked as failed. That is the better last copy.
	case c != nil && (c.replica == nil || !c.confidence.Synced || now.Sub(l.confirmed) >= lostTime || !slices.Contains(l.sources, c)):
		l.current = nil
	}
	var replicas []*replica
	if c := l.current; c != nil {
		replicas = append(replicas, c.replica)
		if slices.Contains(usable, c) {
			l.confirmed, l.report.sample, l.report.next.Scope = c.confirmed, c.sample, c.scope
		}
		for _, s := range usable {
			if s != c && record.SameSite(s.sample, c.sample) {
				replicas = append(replicas, s.replica)
			}
		}
	}
	l.useReplicas(now, site, replicas)
}

func (l *link) useReplicas(now time.Time, site *sites.Site, replicas []*replica) {
	w := &l.writer
	if slices.Equal(replicas, w.sources) {
		return
	}
	switched := len(replicas) > 0 && (len(w.sources) == 0 || replicas[0] != w.sources[0])
	if w.sources = replicas; switched {
		w.room, w.measured = -1, time.Time{}
	}
	if l.writing && switched {
		l.resync(now, site)
	} else if l.writing {
		w.changedAll()
	}
}
