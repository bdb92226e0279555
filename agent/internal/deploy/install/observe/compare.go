package observe

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// This file finds what differs from the install: another image, a stopped or crashing instance, a
// unit that was not restarted, or a worker that has not yet run for 30 seconds. Tests:
// compare_test.go, and simulation/clusters/rollouts/observe_test.go for the wait of a deploy.

// restartGap is how long a requested stop may be the first half of "docker restart", which must not
// fail a deploy.
const restartGap = 3 * time.Second

var worstFirst = []api.DifferenceCode{
	api.DifferenceImage,
	api.DifferenceOneShot,
	api.DifferenceMissing,
	api.DifferenceStopped,
	api.DifferenceCrashing,
	api.DifferenceStale,
	api.DifferenceUnhealthy,
	api.DifferenceTolerated,
	api.DifferenceStarting,
}

// Comparison compares successive Facts with one install. It remembers what single Facts do not
// show, such as how long a part has differed. A part is a Compose service, or a unit. It reads no
// clock.
type Comparison struct {
	Expected Expected

	compared     time.Time            // the time of the last Facts
	since        map[string]time.Time // for each part that differed then, when that began
	finished     map[string]bool      // the parts that have turned out to be one-shots
	unknownSince time.Time            // since when there are no Facts
	others       *Comparison          // of Expected.Others
}

// finding is a difference of a part. since is zero if the Facts have no time for it.
type finding struct {
	code  api.DifferenceCode
	text  string
	since time.Time
}

// Unknown returns the observation for a time without Facts.
func (c *Comparison) Unknown(cause string, now time.Time) api.Observation {
	c.unknownSince = cmp.Or(c.unknownSince, now)
	d := api.Difference{Code: api.DifferenceUnknown, Text: cause, Age: api.Duration(now.Sub(c.unknownSince))}
	return api.Observation{Differences: []api.Difference{d}}
}

// Compare returns what runs on the host, and for each part (a Compose service or a unit), its worst
// difference from what the install has started. settling means that a worker, a service without the
// port, has not yet run for 30 s since the install, or since its last crash.
func (c *Comparison) Compare(f Facts, now time.Time) (o api.Observation, settling bool) {
	e := c.Expected
	since := map[string]time.Time{} // when each part began to differ
	finished := map[string]bool{}   // the one-shots, such as migrations, that have succeeded
	m := moment{e, f, now}
	var otherRelease string // of the first running container with a wrong image

	for _, s := range e.parts() {
		p := c.comparePart(s, m)
		o.Parts = append(o.Parts, p.instances...)
		finished[s.Name] = p.finished
		otherRelease = cmp.Or(otherRelease, p.otherRelease)
		settling = settling || p.settling
		if p.runsRelease {
			o.Release = e.Release
		}

		// Report only the worst difference of the part.
		if len(p.findings) > 0 {
			d := slices.MinFunc(p.findings, func(a, b finding) int { return compareCodes(a.code, b.code) })
			since[s.Name] = c.differsSince(s.Name, d, now)
			o.Differences = append(o.Differences, api.Difference{
				Code: d.code,
				Part: s.Name,
				Text: e.subject(s) + " " + d.text,
				Age:  api.Duration(max(0, now.Sub(since[s.Name]))),
			})
		}
	}

	// A single container with another release decides which release the host reports.
	o.Release = cmp.Or(otherRelease, o.Release)
	slices.SortStableFunc(o.Differences, func(a, b api.Difference) int { return compareCodes(a.Code, b.Code) })

	// Remember the results for the next comparison.
	c.compared = now
	c.since = since
	c.finished = finished
	c.unknownSince = time.Time{}
	return o, settling
}

// partResult is what the instances of one Compose service or unit show.
type partResult struct {
	instances    []api.Part
	findings     []finding
	finished     bool   // it is a one-shot that has succeeded
	runsRelease  bool   // an instance runs the installed release
	otherRelease string // the release of the first running container with a wrong image
	settling     bool   // it is a worker that has not yet run for settleTime
}

// comparePart compares each instance of a Compose service or unit with what the install has started.
func (c *Comparison) comparePart(s Service, m moment) (p partResult) {
	instances := m.of(s)
	// A finished one-shot stays finished after its container is removed.
	p.finished = len(instances) == 0 && c.wasOneShot(s, m)

	for _, i := range instances {
		p.instances = append(p.instances, api.Part{Name: s.Name, Image: i.Image, State: i.State})
		h := m.history(i)
		if m.completed(s, i, h) {
			p.finished = true
			continue
		}
		d := m.worstDifference(s, i, h)
		if d.code != "" {
			p.findings = append(p.findings, d)
		}

		// Note which release the instance runs.
		switch {
		case i.down() || d.code == api.DifferenceStale:
			// It runs none, or its process is older than the install.
		case d.code == api.DifferenceImage:
			p.otherRelease = cmp.Or(p.otherRelease, parseReference(i.Image).release())
		case s.Image != "" || m.Unit != "":
			// It is a container with the image of the release, or the unit that the install started.
			p.runsRelease = true
			if s.Worker && !s.OneShot && m.settling(i, h) {
				p.settling = true
			}
		}
	}

	if len(instances) < s.Replicas && !s.OneShot && !p.finished {
		p.instances = append(p.instances, api.Part{Name: s.Name, State: "missing"})
		p.findings = append(p.findings, finding{api.DifferenceMissing, "is missing", m.Removed[s.Name]})
	}
	return p
}

// wasOneShot reports whether a service without containers counts as a finished one-shot, and not as
// missing.
func (c *Comparison) wasOneShot(s Service, m moment) bool {
	isFirstComparison := c.finished == nil
	if isFirstComparison {
		// "docker system prune" may have removed a one-shot before it was ever observed.
		return s.MayEnd && m.anyRuns()
	}
	return c.finished[s.Name]
}

// differsSince returns since when a part has differed without a break. A new difference cannot be
// older than the last comparison, or than the install.
func (c *Comparison) differsSince(part string, d finding, now time.Time) time.Time {
	earliest := later(c.compared, c.Expected.Began)
	began := later(cmp.Or(d.since, now), earliest)
	return cmp.Or(c.since[part], began)
}

// compareCodes sorts the worse difference first.
func compareCodes(a, b api.DifferenceCode) int {
	return slices.Index(worstFirst, a) - slices.Index(worstFirst, b)
}

// parts returns the services or the units, by name.
func (e Expected) parts() []Service {
	list := slices.Clone(e.Services)
	// It is not known which of several units has the port, so each counts as a worker.
	worker := e.Portless || len(e.OtherUnits) > 0
	for _, name := range e.Units() {
		list = append(list, Service{Name: name, Replicas: 1, Worker: worker})
	}
	slices.SortFunc(list, func(a, b Service) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// subject returns how the text of a difference names a part.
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

// moment is an install and the Facts at one time. Its methods are the rules for single instances.
type moment struct {
	Expected
	Facts
	now time.Time
}

func (m moment) installed() time.Time { return later(m.Began, m.Ended) }

// history summarizes the events of an instance, with the crashes within crashWindow.
func (m moment) history(i Instance) history {
	since := m.now.Add(-crashWindow)
	if m.Unit != "" { // unlike a container, it outlives its release
		since = later(since, m.installed())
	}
	return historyOf(i, since)
}

// settling reports whether the install, the instance or its last crash is younger than settleTime.
func (m moment) settling(i Instance, h history) bool {
	return m.now.Sub(later(m.installed(), i.Created)) < settleTime || !h.steady(settleTime, m.now)
}

// mayStillStart reports whether a new container that has never been healthy still has time for
// that. The retries of a HEALTHCHECK may end before a slow start does.
func (m moment) mayStillStart(i Instance, h history) bool {
	isNew := !i.Created.Before(m.Began)
	hasTime := m.StartTime > 0 && m.now.Sub(m.installed()) < m.StartTime
	return !h.passed && isNew && hasTime
}

// completed reports whether an instance is a one-shot that has succeeded.
func (m moment) completed(s Service, i Instance, h history) bool {
	return i.Phase == Exited && !i.Failed && (s.OneShot || m.endedLikeOneShot(s, i, h))
}

// endedLikeOneShot finds the one-shots that end after the install. The server of the port is never
// one, and neither is the last container.
func (m moment) endedLikeOneShot(s Service, i Instance, h history) bool {
	endedByItself := i.Phase == Exited && i.Policy != Always && !h.stopped
	servesPort := !s.Worker && s.Image != ""
	return endedByItself && !servesPort && m.anyRuns()
}

// anyRuns reports whether an instance of the install is up. It ignores Expected.Others: a database
// that runs does not make the only worker a one-shot.
func (m moment) anyRuns() bool {
	return slices.ContainsFunc(m.Instances, func(i Instance) bool {
		return !i.down() && !slices.ContainsFunc(m.Others, func(s Service) bool { return s.Name == i.Part })
	})
}

// stale reports whether the process of a unit is older than the install. It allows for a clock that
// was wrong at the boot, and for systemd's whole seconds.
func (m moment) stale(i Instance) bool {
	timesComparable := m.Booted.Before(m.Began) && !m.now.Before(m.Began)
	return m.Unit != "" && timesComparable && i.Started.Before(m.Began.Truncate(time.Second))
}

// worstDifference returns the worst difference of an instance, or zero if it runs as expected. The
// caller has ruled out that it is a one-shot that has succeeded. The first case that fits applies.
func (m moment) worstDifference(s Service, i Instance, h history) finding {
	failedOneShot := s.OneShot && (i.down() || h.crashing(m.now))
	switch {
	case failedOneShot, m.Lenient && m.endedLikeOneShot(s, i, h):
		// A one-shot, such as a migration, has failed. A rollback, an undo and a repair (Lenient)
		// tolerate that, because an old migration can reject a new schema. They also tolerate it for a
		// container that is not known as a one-shot, but has ended like one.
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
		// It is paused, or has never started.
		return finding{code: api.DifferenceStopped, text: "is stopped"}
	case i.Phase == Exited && h.stopped && m.now.Sub(i.Finished) < restartGap:
		// It was stopped on request a moment ago, which may be the first half of "docker restart".
		return finding{api.DifferenceStarting, "is stopping or restarting", i.Finished}
	case i.Phase == Exited && h.resumed.IsZero() && len(h.crashes) > 0:
		// No start has followed its last crash.
		return finding{api.DifferenceStopped, "is stopped after a crash", i.Finished}
	case i.Phase == Exited, i.Phase == Restarting && i.Failed && m.now.Sub(i.Finished) >= crashWindow:
		// A failed instance that has waited so long for its restart counts as stopped, too.
		return finding{api.DifferenceStopped, "is stopped", i.Finished}

	case h.crashing(m.now):
		// The difference begins with the second crash.
		return finding{api.DifferenceCrashing, "keeps crashing", h.crashes[1].at}
	case h.keepsExiting(i, m.now):
		// Some workers do that whenever their queue is empty.
		return finding{code: api.DifferenceTolerated, text: "keeps exiting with 0 within seconds of its start"}
	case i.Phase == Restarting:
		// One restart is no difference. Skip the health: Docker calls each such container
		// unhealthy.
		return finding{}
	case i.Phase == Changing:
		return finding{code: api.DifferenceStarting, text: "is " + i.State}
	case m.stale(i):
		return finding{api.DifferenceStale, "was not restarted by the install", m.installed()}
	}
	return m.healthDifference(s, i, h)
}

// healthDifference returns the difference of a running container that does not pass its
// HEALTHCHECK, or zero. The release is at fault only if the check has passed before the install, or
// since.
func (m moment) healthDifference(s Service, i Instance, h history) finding {
	switch {
	case s.WasUnhealthy && !h.passed && (i.Health == "unhealthy" || i.Health == "starting"):
		since := later(i.Started, h.unhealthyAt)
		return finding{api.DifferenceTolerated, "does not pass its HEALTHCHECK, as before the install", since}
	case s.Untested && i.Health == "unhealthy" && !h.passed:
		return finding{api.DifferenceTolerated, "does not pass its new HEALTHCHECK", h.unhealthyAt}
	case i.Health == "unhealthy" && !m.mayStillStart(i, h):
		return finding{api.DifferenceUnhealthy, "is unhealthy", h.unhealthyAt}
	case i.Health == "starting", i.Health == "unhealthy":
		return finding{api.DifferenceStarting, "has not yet passed its HEALTHCHECK", i.Started}
	}
	return finding{}
}
