package promises

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// This file judges a bad day by the section "Rollouts" of clauses.md. It derives from the
// ailments whether the service was healthy, and never reads the answer of the agent.

const (
	// excusedOutage is the length from which an outage of the database may fail a deploy.
	excusedOutage = 10 * time.Second
	// admissionLag is the time from the first shared errors until the last install: the errors must be
	// counted, and a host that is admitted by then still drains and installs.
	admissionLag = 7 * time.Second
	// clearRate is the number of requests a second for each host from which a watch shows each ailment.
	clearRate = 3
)

// dayVerdict has what happened on a bad day, and collects the broken promises.
type dayVerdict struct {
	badDay
	app                 *application
	before, after       []string // the hosts that serve
	firstJob, secondJob dayResult
	broken              []string
}

func (v *dayVerdict) add(format string, args ...any) {
	v.broken = append(v.broken, fmt.Sprintf(format, args...))
}

// check returns the promises that the jobs have broken.
func (v *dayVerdict) check() []string {
	v.app.mu.Lock()
	defer v.app.mu.Unlock()

	v.checkResult(v.firstJob)
	v.checkResult(v.secondJob)
	v.checkEnd()
	if v.command == "forced undo" {
		return v.broken
	}

	// An undo compares requests only with those of the unchanged hosts.
	if v.command == "undo" && v.candidate == exhaustsDatabase && v.firstJob.is(api.RolloutPromoted) {
		if len(v.before) > 0 && len(v.firstJob.Rollout.Warnings) == 0 {
			v.add("an undo has exhausted the database without a warning")
		}
		return v.broken
	}

	v.checkServing()
	v.checkSecondJob()
	if v.second == "v3" {
		v.checkBadRelease(v.secondJob)
	}
	if v.firstJob.Rollout == nil {
		return v.broken
	}

	v.checkOutage()
	if v.firstJob.Release != "v2" {
		v.checkWaves()
		v.checkFix()
		v.checkBadRelease(v.firstJob)
		v.checkGoodRelease()
	}
	return v.broken
}

// healthy reports whether at least half of the hosts work at the start, and have had 20 requests
// in 15 s.
func (v *dayVerdict) healthy() bool {
	working := len(v.before)
	return 2*working >= len(v.hosts) && float64(working)*v.rate*15 >= 20
}

// harmless reports whether each host can install a release with some ailments, and gets no worse.
func (day badDay) harmless(ailments string) bool {
	return !strings.ContainsAny(day.hosts+day.stable+ailments, failsCheck+fullDisk) &&
		strings.Contains(day.stable, ailments)
}

// worksWithCandidate reports whether a host works as soon as it has installed the candidate.
func (day badDay) worksWithCandidate(host int) bool {
	return works(afterRestart(day.hosts[host:host+1])+day.candidate) && day.stable != exhaustsDatabase
}

// losesWorker reports whether the candidate makes a worker crash that ran before.
func (day badDay) losesWorker(h *appHost) bool {
	return strings.Contains(day.candidate, failsWorker) && !strings.Contains(h.ailment+day.stable, failsWorker)
}

func (r dayResult) is(state api.RolloutState) bool {
	return r.Rollout != nil && r.Rollout.State == state
}

// installedOn returns when the rollout of a job has installed its release on a host.
func (r dayResult) installedOn(h *appHost) (at time.Time, ok bool) {
	for _, i := range h.installs {
		if i.release == r.Release && i.rollout == r.Rollout.ID {
			return i.at, true
		}
	}
	return time.Time{}, false
}

// checkResult checks "Results are true".
func (v *dayVerdict) checkResult(job dayResult) {
	for i, release := range job.running {
		switch name := v.app.hosts[i].name; {
		case job.err == nil && release != job.Release:
			v.add("the job for %s has succeeded, but %s runs %s", job.Release, name, release)
		case job.is(api.RolloutRolledBack) && release == job.Release && release != "v2":
			v.add("%s is rolled back, but %s runs it", release, name)
		}
	}
}

// checkEnd checks "Restarts are limited" and "Rollouts end".
func (v *dayVerdict) checkEnd() {
	if len(v.app.undrained) > 0 {
		v.add("%v have restarted without a drain", v.app.undrained)
	}
	if v.firstJob.is(api.RolloutPaused) || v.secondJob.is(api.RolloutPaused) {
		return
	}

	releases := map[string]bool{}
	for _, h := range v.app.hosts {
		if h.ailment == fullDisk {
			continue // its fault has not ended
		}
		releases[h.order["release"]] = true
		if works(v.app.ailmentsOf(h)) && !v.app.inTraffic(h) {
			v.add("%s works, but is left out of traffic", h.name)
		}
	}
	if len(releases) > 1 {
		v.add("no rollout is paused, but the hosts run %v", v.app.running())
	}
}

// checkServing checks the first sentence of "A deploy makes nothing worse".
func (v *dayVerdict) checkServing() {
	errorTexts := fmt.Sprint(v.firstJob.err, v.secondJob.err)
	for _, name := range v.before {
		if !slices.Contains(v.after, name) && !strings.Contains(errorTexts, name) {
			v.add("%s no longer serves, and no error names it", name)
		}
	}
}

// checkWaves checks that the first job has made at most one wave worse.
func (v *dayVerdict) checkWaves() {
	members := v.firstJob.Rollout.Members
	waves := map[int]bool{}
	worse := 0
	for i, h := range v.app.hosts {
		_, installed := v.firstJob.installedOn(h)
		losesPages := slices.Contains(v.before, h.name) && !v.worksWithCandidate(i)
		if installed && (losesPages || v.losesWorker(h)) {
			at := slices.IndexFunc(members, func(m api.RolloutMember) bool { return m.Name == h.name })
			waves[members[at].Wave] = true
			worse++
		}
	}

	if triesTwo := v.command == "undo" && worse <= 2; len(waves) > 1 && !triesTwo {
		v.add("%d waves were worse", len(waves))
	}
}

// checkFix checks that a host which the candidate has repaired stays so. Only a long outage may
// roll a fix back, and repeatAfterOutage checks the remedy.
func (v *dayVerdict) checkFix() {
	if v.outage >= excusedOutage && v.app.databaseAway.least.Before(v.firstJob.ended) {
		return
	}

	for i, h := range v.app.hosts {
		_, installed := v.firstJob.installedOn(h)
		repaired := installed && !slices.Contains(v.before, h.name) && v.worksWithCandidate(i)
		if repaired && !v.losesWorker(h) && !slices.Contains(v.after, h.name) {
			v.add("a rollback has taken the fix from %s", h.name)
		}
	}
}

// checkBadRelease checks "Bad releases stop" for a deploy of v3.
func (v *dayVerdict) checkBadRelease(job dayResult) {
	if v.command != "deploy" || v.rate < clearRate || job.Rollout == nil {
		return
	}

	successesBefore := 100 - failedPercent(v.stable)
	successes := 100 - failedPercent(v.candidate)
	counted := !isCritical(v.stable) && strings.ContainsAny(v.hosts, "."+failsWorker)
	switch {
	case v.healthy() && !works(v.candidate) && !job.is(api.RolloutRolledBack):
		v.add("a release that breaks a healthy service is %s", job.Rollout.State)
	case counted && 2*successes < successesBefore && job.is(api.RolloutPromoted):
		v.add("a release that halves the successes is promoted")
	}
}

// checkGoodRelease checks "Good releases arrive" for the first job.
func (v *dayVerdict) checkGoodRelease() {
	survivesOutage := v.outage == 0 || v.outage < excusedOutage && v.command != "undo"
	replaced := v.second == "v4"
	if v.harmless(v.candidate) && survivesOutage && !replaced && !v.firstJob.is(api.RolloutPromoted) {
		v.add("a release that makes nothing worse has not arrived")
	}
}

// checkOutage checks that after a healthy start, the first job changes no further host while the
// database is away.
func (v *dayVerdict) checkOutage() {
	if !v.healthy() || v.command != "deploy" {
		return
	}

	// A host that has failed all its requests before cannot show the outage.
	var times, onWorking []time.Time
	for i, h := range v.app.hosts {
		at, ok := v.firstJob.installedOn(h)
		if ok {
			times = append(times, at)
		}
		if ok && !strings.Contains(failsPages+stuckPages, v.hosts[i:i+1]) {
			onWorking = append(onWorking, at)
		}
	}
	if len(onWorking) == 0 {
		return
	}

	away := v.app.databaseAway
	noticed := latest(away.least, slices.MinFunc(onWorking, time.Time.Compare)).Add(admissionLag)
	for _, at := range times {
		if at.After(noticed) && at.Before(away.most) {
			v.add("a further host is changed %v into an outage", at.Sub(away.least))
		}
	}
}

// checkSecondJob checks that the harmless release of a second job arrives. By docs/reference/deploy/deploy.md, the
// job needs -force to abort an undo or a pause.
func (v *dayVerdict) checkSecondJob() {
	needsForce := v.command == "undo" || v.firstJob.is(api.RolloutPaused)
	if v.second == "" || needsForce || v.outage >= excusedOutage {
		return
	}

	arrived := slices.Equal(slices.Compact(v.app.running()), []string{v.second})
	if v.harmless(v.app.ailments[v.second]) && !arrived {
		v.add("the release of the second job has not arrived")
	}
}
