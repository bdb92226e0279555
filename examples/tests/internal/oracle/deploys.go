package oracle

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// The kinds of harm that only a deploy can do.
const (
	BadRelease   Kind = "bad release"
	WrongRelease Kind = "wrong release"
	LostCapacity Kind = "lost capacity"
	FalseReport  Kind = "false report"
)

// Deploy is what the operator has asked for.
type Deploy struct {
	Release string
	Bad     bool // it makes a check worse on some host, or fails more requests than the operator allows
	// Reach is the number of hosts that may start the release; of a bad one, only hosts on which it
	// is bad count. 0 is no limit.
	Reach int
	// Unavailable is the number of hosts that may restart at once. 0 is no limit.
	Unavailable int
	Undoes      bool     // the operator expects a failure to be undone
	Unselected  []string // hosts that it leaves out
	// Complete means that after its success, no host answers with an earlier release.
	Complete bool
}

// Report is what the command of a deploy, and then its status, tell the operator.
type Report struct {
	Succeeded, RolledBack bool
	Output                string
	Updated, Returned     []string // hosts
}

// program is the web server of a host.
type program struct {
	release       string
	hasHandler    bool   // the host has a handler
	handled       string // the release of the last entry handler, once that has restarted the program
	restarting    bool
	brokenSince   time.Time // since when the release fails requests, if it does
	deploysAtBoot int       // the number of deploys that had begun when the host booted
	followed      string    // the last answer to a blocking query for the key
}

// deploys is the state of all deploys of a drill.
type deploys struct {
	key      string          // has the release
	stable   string          // the release on which the hosts must end
	open     map[string]bool // releases whose deploys have neither succeeded nor been undone
	complete time.Time       // when a complete deploy has made it stable
	current  Deploy          // the latest one
	count    int             // deploys so far
	reached  map[string]bool // hosts that count against current.Reach
	obstacle []string        // a failure of a good release must name one of these words
}

// Manages records the key of the release, and the release that all hosts run.
func (o *Oracle) Manages(key, release string) {
	defer o.lock()()
	o.deploys.key = key
	o.deploys.stable = release
}

// Runs records the release with which a host boots, and whether it has a handler.
func (o *Oracle) Runs(id, release string, follows bool) {
	defer o.lock()()
	o.host(id).program = program{release: release, hasHandler: follows, deploysAtBoot: o.deploys.count}
}

// Deploying records that the operator starts a deploy, or continues it with other limits.
func (o *Oracle) Deploying(d Deploy) {
	defer o.lock()()
	s := &o.deploys
	if !s.open[d.Release] {
		s.reached = map[string]bool{}
		s.count++
	}
	s.current = d
	s.open[d.Release] = true
}

// Obstacle records a reason for which the deploy of a good release may stop. The next report of a
// failure must contain one of the words.
func (o *Oracle) Obstacle(words ...string) {
	defer o.lock()()
	o.deploys.obstacle = words
}

// FailsOver records that the hosts of this cluster may serve the load balancer.
func (o *Oracle) FailsOver(cluster string) {
	defer o.lock()()
	o.backupCluster = cluster
}

// Outage records that something which all hosts need fails for this time.
func (o *Oracle) Outage(now time.Time, lasts time.Duration) {
	defer o.lock()()
	o.addOutage(now, now.Add(lasts+Change))
}

// ReleaseBroke records that a host fails requests although it gets traffic by its last checks.
// Requests may fail until it has started another release.
func (o *Oracle) ReleaseBroke(id string, now time.Time) {
	defer o.lock()()
	if p := &o.host(id).program; p.brokenSince.IsZero() {
		p.brokenSince = now
	}
}

// judgeWanted finds a host that uses a release which is neither the stable one nor being deployed.
func (s *deploys) judgeWanted(id, action, release string) *Finding {
	if release == s.stable || s.open[release] {
		return nil
	}
	return newFinding(WrongRelease, id, "%s %s, which no deploy asks for; the hosts are to run %s", action, release, s.stable)
}

// Installing judges the start of the entry handler of the release.
func (o *Oracle) Installing(id, release string) *Finding {
	defer o.lock()()
	p := &o.host(id).program
	if p.handled == release {
		return newFinding(NeedlessRun, id, "ran its handler again for %s", describe(o.deploys.key, release))
	}
	p.handled = ""
	return o.deploys.judgeWanted(id, "ran its handler for", release)
}

// Uninstalling judges a run of that handler for a deletion.
func (o *Oracle) Uninstalling(id string) *Finding {
	defer o.lock()()
	return newFinding(LostEntry, id, "ran its handler for a deletion of %s", o.deploys.key)
}

// Restarting judges a host that stops its web server to start a release. bad is set if the release
// is bad on this host. It finds a release that no deploy asks for, a release that reaches too many
// hosts, and too many restarts at once. A host whose agent does not run is not judged.
func (o *Oracle) Restarting(id, release string, bad bool) *Finding {
	defer o.lock()()
	h := o.host(id)
	s := &o.deploys
	if !h.running {
		return nil
	}
	h.program.restarting = true
	if f := s.judgeWanted(id, "starts", release); f != nil {
		return f
	}
	if f := s.judgeReach(id, release, bad); f != nil {
		return f
	}

	// A host that boots during the deploy has had no traffic, so its restart takes no capacity away.
	down := o.webs(func(p program) bool { return p.restarting && p.deploysAtBoot < s.count })
	if limit := s.current.Unavailable; limit > 0 && len(down) > limit {
		return newFinding(LostCapacity, id, "restarts, so %v restart at once instead of at most %d", down, limit)
	}
	return nil
}

// judgeReach counts a host that starts the release of the current deploy. It returns a finding if
// more hosts have started it than the deploy's Reach allows.
func (s *deploys) judgeReach(id, release string, badOnHost bool) *Finding {
	d := s.current
	if release != d.Release {
		return nil
	}
	// A bad release may work on some hosts. These do not count against its limit.
	if badOnHost != d.Bad {
		return nil
	}

	s.reached[id] = true
	if d.Reach <= 0 || len(s.reached) <= d.Reach {
		return nil
	}

	kind := WrongRelease
	if badOnHost {
		kind = BadRelease
	}
	reached := slices.Sorted(maps.Keys(s.reached))
	return newFinding(kind, id, "starts %s, which has now reached %v instead of at most %d", release, reached, d.Reach)
}

// Restarted records that a host runs a release.
func (o *Oracle) Restarted(id, release string, now time.Time) {
	defer o.lock()()
	p := &o.host(id).program
	if !p.brokenSince.IsZero() {
		o.addOutage(p.brokenSince, now)
	}
	p.release = release
	p.handled = release
	p.restarting = false
	p.brokenSince = time.Time{}
}

// webs returns the sorted IDs of the running web hosts of the load balancer that match.
func (o *Oracle) webs(match func(program) bool) (ids []string) {
	for id, h := range o.hosts {
		if h.running && h.Web && h.Cluster == o.localCluster && match(h.program) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Deployed judges the report with which the command of a deploy has ended. After a success, its
// release is the stable one. Hosts that are reported as returned must run the stable release.
func (o *Oracle) Deployed(r Report, now time.Time) *Finding {
	defer o.lock()()
	s := &o.deploys
	o.extendDeadline(now.Add(Rejoin))

	var f *Finding
	if r.Succeeded {
		f = o.judgeSuccess(r)
		s.stable = s.current.Release
		if s.current.Complete {
			s.complete = now
		}
	} else {
		f = o.judgeFailure(r)
	}
	if f == nil {
		f = o.judgeClaim(r.Returned, "returned", s.stable)
	}

	if r.Succeeded || r.RolledBack {
		clear(s.open)
	}
	s.obstacle = nil
	return f
}

// judgeSuccess finds a success that is false: the release is bad, an unselected host has got it
// without notice, or a selected host does not run it.
func (o *Oracle) judgeSuccess(r Report) *Finding {
	s := &o.deploys
	d := s.current
	if d.Bad {
		return newFinding(BadRelease, "the deploy", "of %s reports success", d.Release)
	}

	for _, id := range d.Unselected {
		p := o.host(id).program
		installs := p.restarting || p.release == d.Release
		if installs && !strings.Contains(r.Output, id) {
			return newFinding(FalseReport, id,
				"installs %s although it is not selected, and the output does not name it", d.Release)
		}
	}

	// The deploy selects the hosts with a handler that had booted before it began.
	selected := o.webs(func(p program) bool { return p.hasHandler && p.deploysAtBoot < s.count })
	isUnselected := func(id string) bool { return slices.Contains(d.Unselected, id) }
	selected = slices.DeleteFunc(selected, isUnselected)
	return o.judgeClaim(slices.Concat(r.Updated, selected), "updated", d.Release)
}

// judgeFailure finds a bad release that was not undone as expected, and a good one that has failed
// without naming a known obstacle.
func (o *Oracle) judgeFailure(r Report) *Finding {
	d := o.deploys.current
	words := o.deploys.obstacle
	switch {
	case d.Bad && d.Undoes && !r.RolledBack:
		return newFinding(BadRelease, "the deploy", "of %s has failed, and was not undone", d.Release)
	case d.Bad:
		// A bad release is meant to fail.
	case len(words) == 0:
		return newFinding(Stuck, "the deploy", "of the good release %s fails", d.Release)
	case !slices.ContainsFunc(words, func(w string) bool { return strings.Contains(r.Output, w) }):
		return newFinding(Stuck, "the deploy", "of %s stops without naming one of %q", d.Release, words)
	}
	return nil
}

// judgeClaim finds a running host that does not have the release which a report claims for it.
func (o *Oracle) judgeClaim(ids []string, claim, release string) *Finding {
	for _, id := range ids {
		if h := o.host(id); h.running && h.program.release != release {
			return newFinding(FalseReport, id, "is reported as %s to %s, but runs %s", claim, release, h.program.release)
		}
	}
	return nil
}

// judgeAnswer judges the release of a host that has served a request.
func (o *Oracle) judgeAnswer(id string, start time.Time) *Finding {
	s := &o.deploys
	h := o.host(id)
	if s.complete.IsZero() || start.Before(s.complete) || h.Cluster != o.localCluster {
		return nil
	}
	return s.judgeWanted(id, "answers with", h.program.release)
}

// Followed records an answer to a blocking query for the key.
func (o *Oracle) Followed(id, value string) {
	defer o.lock()()
	o.host(id).program.followed = value
}

// Stored judges the value of the key on a host after all deploys have ended.
func (o *Oracle) Stored(id, value string) *Finding {
	defer o.lock()()
	s := &o.deploys
	if value != s.stable {
		return newFinding(LostEntry, id, "has %s, not %s", describe(s.key, value), s.stable)
	}
	if followed := o.host(id).program.followed; followed != value {
		return newFinding(LostEntry, id, "has %s, but its blocking query still waits after %q",
			describe(s.key, value), followed)
	}
	return nil
}

// judgeRelease finds a host that has not arrived at the release on which it must end.
func (o *Oracle) judgeRelease(id string, h *host) *Finding {
	p := h.program
	if p.hasHandler && p.release != o.deploys.stable && !slices.Contains(o.deploys.current.Unselected, id) {
		return newFinding(WrongRelease, id, "runs %s, not %s", p.release, o.deploys.stable)
	}
	return nil
}
