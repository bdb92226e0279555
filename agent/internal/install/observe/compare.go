package observe

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// restartGap is how long a requested stop may be the first half of "docker restart", which must not
// fail a deploy.
const restartGap = 3 * time.Second

var worstFirst = []api.DifferenceCode{
	api.DifferenceImage, api.DifferenceOneShot, api.DifferenceMissing, api.DifferenceStopped, api.DifferenceCrashing,
	api.DifferenceStale, api.DifferenceUnhealthy, api.DifferenceTolerated, api.DifferenceStarting,
}

// Comparison compares successive Facts with one install. It reads no clock.
type Comparison struct {
	Expected Expected

	compared time.Time            // the time of the last Facts
	since    map[string]time.Time // for each part that differed then
	finished map[string]bool      // the parts that have turned out to be one-shots
	unknown  time.Time            // since when there are no Facts
	others   *Comparison          // of Expected.Others
}

// finding is a difference of a part. since is zero if the Facts have no time for it.
type finding struct {
	code  api.DifferenceCode
	text  string
	since time.Time
}

// Unknown returns the observation for a time without Facts.
func (c *Comparison) Unknown(cause string, now time.Time) api.Observation {
	c.unknown = cmp.Or(c.unknown, now)
	return api.Observation{Differences: []api.Difference{{Code: api.DifferenceUnknown, Text: cause, Age: api.Duration(now.Sub(c.unknown))}}}
}

// Compare returns at most one difference for each part. settling means that a worker has not yet run
// for 30 s since the install, or since its last crash.
func (c *Comparison) Compare(f Facts, now time.Time) (o api.Observation, settling bool) {
	e := c.Expected
	since := map[string]time.Time{}
	finished := map[string]bool{}
	m := moment{e, f, now}
	var otherRelease string
	for _, s := range e.parts() {
		instances := f.of(s)
		// Before the first look, "docker system prune" may have removed a one-shot.
		finished[s.Name] = len(instances) == 0 && (c.finished[s.Name] || c.finished == nil && s.MayEnd && m.anyRuns())
		var found []finding
		for _, i := range instances {
			o.Parts = append(o.Parts, api.Part{Name: s.Name, Image: i.Image, State: i.State})
			h := m.history(i)
			if m.completed(s, i, h) {
				finished[s.Name] = true
				continue
			}
			d := m.judge(s, i, h)
			if d.code != "" {
				found = append(found, d)
			}
			switch {
			case i.down() || d.code == api.DifferenceStale:
			case d.code == api.DifferenceImage:
				otherRelease = cmp.Or(otherRelease, parseReference(i.Image).release())
			case s.Image != "" || e.Unit != "":
				o.Release = e.Release
				settling = settling || s.Worker && !s.OneShot && m.settling(i, h)
			}
		}
		if len(instances) < s.Replicas && !s.OneShot && !finished[s.Name] {
			o.Parts = append(o.Parts, api.Part{Name: s.Name, State: "missing"})
			found = append(found, finding{api.DifferenceMissing, "is missing", f.Removed[s.Name]})
		}
		if len(found) > 0 {
			d := slices.MinFunc(found, func(a, b finding) int { return compareCodes(a.code, b.code) })
			since[s.Name] = cmp.Or(c.since[s.Name], later(cmp.Or(d.since, now), later(c.compared, e.Began)))
			o.Differences = append(o.Differences, api.Difference{
				Code: d.code,
				Part: s.Name,
				Text: e.subject(s) + " " + d.text,
				Age:  api.Duration(max(0, now.Sub(since[s.Name]))),
			})
		}
	}
	o.Release = cmp.Or(otherRelease, o.Release)
	slices.SortStableFunc(o.Differences, func(a, b api.Difference) int { return compareCodes(a.Code, b.Code) })
	c.compared = now
	c.since = since
	c.finished = finished
	c.unknown = time.Time{}
	return o, settling
}

func compareCodes(a, b api.DifferenceCode) int {
	return slices.Index(worstFirst, a) - slices.Index(worstFirst, b)
}

// parts returns the services by name, or the unit as one.
func (e Expected) parts() []Service {
	if e.Unit != "" {
		return []Service{{Name: e.Unit, Replicas: 1, Worker: e.Portless}}
	}
	return slices.SortedFunc(slices.Values(e.Services), func(a, b Service) int { return cmp.Compare(a.Name, b.Name) })
}

func (e Expected) subject(s Service) string {
	switch {
	case e.Unit != "":
		return "the unit " + s.Name
	case s.Replicas > 1:
		return "a container of " + s.Name
	}
	return "the container of " + s.Name
}

// of returns the instances of a service, without the leftovers of a recreation or of more replicas.
func (f Facts) of(s Service) (list []Instance) {
	up := 0
	for _, i := range f.Instances {
		if i.Part == s.Name {
			list = append(list, i)
			if !i.down() {
				up++
			}
		}
	}
	return slices.DeleteFunc(list, func(i Instance) bool { return i.down() && (i.Temporary || up >= s.Replicas) })
}

// moment has the rules for single instances.
type moment struct {
	Expected
	Facts
	now time.Time
}

func (m moment) installed() time.Time { return later(m.Began, m.Ended) }

func (m moment) history(i Instance) history {
	since := m.now.Add(-crashWindow)
	if m.Unit != "" { // unlike a container, it outlives its release
		since = later(since, m.installed())
	}
	return historyOf(i, since)
}

func (m moment) settling(i Instance, h history) bool {
	return m.now.Sub(later(m.installed(), i.Created)) < settleTime || !h.steady(settleTime, m.now)
}

// mayStillStart excuses a HEALTHCHECK whose retries end before a slow start does.
func (m moment) mayStillStart(i Instance, h history) bool {
	return !h.passed && !i.Created.Before(m.Began) && m.StartTime > 0 && m.now.Sub(m.installed()) < m.StartTime
}

// completed reports whether an instance is a one-shot that has succeeded.
func (m moment) completed(s Service, i Instance, h history) bool {
	return i.Phase == Exited && !i.Failed && (s.OneShot || m.endedLikeOneShot(s, i, h))
}

// endedLikeOneShot finds the one-shots that end after the install. The server of the port is never
// one, and neither is the last container.
func (m moment) endedLikeOneShot(s Service, i Instance, h history) bool {
	return i.Phase == Exited && i.Policy != Always && !h.stopped && (s.Worker || s.Image == "") && m.anyRuns()
}

// anyRuns ignores the Others: a database that runs does not make the only worker a one-shot.
func (m moment) anyRuns() bool {
	return slices.ContainsFunc(m.Instances, func(i Instance) bool {
		return !i.down() && !slices.ContainsFunc(m.Others, func(s Service) bool { return s.Name == i.Part })
	})
}

// stale allows for a clock that was wrong at the boot, and for systemd's whole seconds.
func (m moment) stale(i Instance) bool {
	return m.Unit != "" && m.Booted.Before(m.Began) && !m.now.Before(m.Began) && i.Started.Before(m.Began.Truncate(time.Second))
}

// judge returns the worst difference of an instance that has not completed, or zero.
func (m moment) judge(s Service, i Instance, h history) finding {
	switch {
	case s.OneShot && (i.down() || h.crashing(m.now)), m.Lenient && m.endedLikeOneShot(s, i, h):
		d := finding{api.DifferenceOneShot, "has ended with an error", i.Finished}
		if i.Phase == Halted {
			d.text = "has not run to its end"
		}
		if m.Lenient {
			d.code = api.DifferenceTolerated
		}
		return d
	case s.Image != "" && !parseReference(i.Image).satisfies(parseReference(s.Image)):
		return finding{api.DifferenceImage, fmt.Sprintf("has the image %s, not %s", i.Image, s.Image), i.Created}
	case s.OneShot:
		return finding{api.DifferenceStarting, "has not finished", i.Started}
	case i.Phase == Halted:
		return finding{code: api.DifferenceStopped, text: "is stopped"}
	case i.Phase == Exited && h.stopped && m.now.Sub(i.Finished) < restartGap:
		return finding{api.DifferenceStarting, "is stopping or restarting", i.Finished}
	case i.Phase == Exited && h.resumed.IsZero() && len(h.crashes) > 0:
		return finding{api.DifferenceStopped, "is stopped after a crash", i.Finished}
	case i.Phase == Exited, i.Phase == Restarting && i.Failed && m.now.Sub(i.Finished) >= crashWindow:
		return finding{api.DifferenceStopped, "is stopped", i.Finished}
	case h.crashing(m.now):
		return finding{api.DifferenceCrashing, "keeps crashing", h.crashes[1].at}
	case h.cycles(i, m.now):
		return finding{code: api.DifferenceTolerated, text: "keeps exiting with 0 within seconds of its start"}
	case i.Phase == Restarting: // Docker calls each such container unhealthy
	case i.Phase == Changing:
		return finding{code: api.DifferenceStarting, text: "is " + i.State}
	case m.stale(i):
		return finding{api.DifferenceStale, "was not restarted by the install", m.installed()}
	case s.WasUnhealthy && !h.passed && (i.Health == "unhealthy" || i.Health == "starting"):
		return finding{api.DifferenceTolerated, "does not pass its HEALTHCHECK, as before the install", later(i.Started, h.unhealthy)}
	case s.Untested && i.Health == "unhealthy" && !h.passed:
		return finding{api.DifferenceTolerated, "does not pass its new HEALTHCHECK", h.unhealthy}
	case i.Health == "unhealthy" && !m.mayStillStart(i, h):
		return finding{api.DifferenceUnhealthy, "is unhealthy", h.unhealthy}
	case i.Health == "starting", i.Health == "unhealthy":
		return finding{api.DifferenceStarting, "has not yet passed its HEALTHCHECK", i.Started}
	}
	return finding{}
}
