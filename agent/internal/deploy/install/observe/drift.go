package observe

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// This file finds what is only a warning. A container with another image is a fault, which
// compare.go finds.

// Drift returns the problems of containers that are only warnings, and do not count against the
// release. It returns at most one for each service.
func (c *Comparison) Drift(f Facts, now time.Time) (list []api.Drift) {
	e := c.Expected
	if c.others == nil {
		c.others = &Comparison{Expected: Expected{Began: e.Began, Ended: e.Ended, Services: e.Others}}
	}

	// The first drift of each service wins.
	add := func(d api.Drift) {
		if d.Text != "" && !slices.ContainsFunc(list, func(other api.Drift) bool { return other.Part == d.Part }) {
			list = append(list, d)
		}
	}

	// e.Others are the services whose failure is no failure of the release, such as an unchanged database.
	// They get the usual comparison, but their differences count only as drift.
	seen, _ := c.others.Compare(f, now)
	for _, d := range seen.Differences {
		drift := api.Drift{Part: d.Part, Text: d.Text, Age: d.Age}
		// The next install starts a missing or stopped container, so that needs no remedy. It leaves a
		// running container alone, so the user must look into any other problem.
		if d.Code != api.DifferenceMissing && d.Code != api.DifferenceStopped {
			drift.Remedy = "read the log of " + d.Part
		}
		if d.Code != api.DifferenceStarting {
			add(drift)
		}
	}

	// Any service may have an outdated container, or one that has ended unexpectedly.
	m := moment{e, f, now}
	for _, s := range slices.Concat(e.Services, e.Others) {
		for _, i := range f.of(s) {
			add(m.drift(s, i))
		}
	}
	return list
}

// drift reports a worker that has exited with 0, a container with another build of its tag, or one that
// the install has kept although it differs from the release (s.Deviation). The result has no Text if
// there is no drift.
func (m moment) drift(s Service, i Instance) api.Drift {
	d := api.Drift{Part: s.Name}
	since := m.installed()

	// A deviation ends when the user recreates the container, or restarts it if only files differ.
	recreated := i.Created.After(m.Began)
	restarted := i.Started.After(m.Began)
	switch {
	case m.completed(s, i, m.history(i)) && m.shouldContinue(s, i):
		d.Text = m.subject(s) + " has exited with 0, and is not restarted"
		since = later(since, i.Finished)
	case i.down():
		// A deviation matters only while the container runs.
	case s.ImageID != "" && i.Image == s.Image && i.ImageID != s.ImageID && i.ImageID != s.Digest:
		const certain = true
		d = UntestedBuild(s.Name, certain)
		since = later(since, i.Created)
	case s.Deviation == Obsolete:
		d.Text = m.subject(s) + " still runs, but the release lacks it"
		d.Remedy = "if it is obsolete, remove it with `sudo docker stop` and `sudo docker rm`, which keep its volumes"
	case s.Deviation == OldSettings && !recreated:
		d.Text = m.subject(s) + " has another definition than the release"
		d.Remedy = "in the project directory, run `sudo docker compose up -d --no-deps --force-recreate " + s.Name + "`"
	case s.Deviation == OtherData && !recreated:
		d.Text = m.subject(s) + " has its data in a volume or directory that the release does not name"
		d.Remedy = "put its present mount into the release, or move the data before you recreate " + s.Name
	case s.Deviation == OldFiles && !restarted:
		d.Text = m.subject(s) + " has started with other files than those of the release"
		d.Remedy = "in the project directory, run `sudo docker compose restart " + s.Name + "`"
	}

	d.Age = api.Duration(max(0, m.now.Sub(since)))
	return d
}

// UntestedBuild returns the drift of a service that has, or may have, another build than its deploy.
func UntestedBuild(service string, certain bool) api.Drift {
	verb := "may not be"
	if certain {
		verb = "is not"
	}
	return api.Drift{
		Part:   service,
		Text:   "the image of " + service + " " + verb + " the build that its deploy has tested",
		Remedy: "deploy the image under a new tag",
	}
}

// shouldContinue tells a worker that has exited with 0 from a one-shot. Both often have the policy
// on-failure, so one that has outlasted the deploy counts as a worker.
func (m moment) shouldContinue(s Service, i Instance) bool {
	outlasted := !m.Ended.IsZero() && i.Finished.Sub(later(m.Ended, i.Started)) >= settleTime
	likelyWorker := !s.OneShot && i.Policy == OnFailure && outlasted
	return s.Daemon || likelyWorker
}
