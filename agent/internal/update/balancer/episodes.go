package balancer

import (
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/gossip/gossip/agent/api"
)

const (
	// graceTime is how long a problem must last to be reported. Restarts and upgrades are shorter.
	graceTime = 30 * time.Second
	// A fault that returns within graceTime is the same one, as when systemd restarts a load balancer
	// that crashes. It is reported when it was present for flapTime in total.
	flapTime = graceTime / 3

	flapPrefix = "again and again, "
)

// subject identifies a problem while its text and cause change. A target has one problem of its own at
// each level, and those of the requests of each service and host. Routes have one for each code and service.
type subject struct {
	code          string
	target        string
	level         api.Level
	service, node string
}

func subjectOf(p api.BalancerProblem) subject {
	if ofRequests(p) {
		return subject{target: p.Target, level: p.Level, service: strings.Join(p.Services, " "), node: p.Node}
	}
	if strings.HasPrefix(p.Code, api.RouteProblemPrefix) {
		return subject{code: p.Code, target: p.Target, level: p.Level, service: strings.Join(p.Services, " ")}
	}
	return subject{target: p.Target, level: p.Level}
}

// ofRequests reports whether a problem is one of a service, which the load balancer only observes.
func ofRequests(p api.BalancerProblem) bool {
	return p.Code == api.CodeRequestsFail || p.Code == api.CodeManyRequestsFail || p.Code == api.CodeInstanceRequestsFail
}

// episode is a problem from its first observation until it has ended.
type episode struct {
	api.BalancerProblem
	first, last time.Time
	total       time.Duration // for which it was present
	present     bool
	returns     int // how often it came back after it was absent
}

// episodes decide which problems of a load balancer are published. The methods are pure.
type episodes []episode

// resume continues the problems that an earlier run of the agent has published.
func resume(published []api.BalancerProblem, now time.Time) (list episodes) {
	for _, p := range published {
		p.Text = strings.TrimPrefix(p.Text, flapPrefix)
		list = append(list, episode{
			BalancerProblem: p,
			first:           now.Add(-graceTime),
			last:            now,
			total:           graceTime,
			present:         true,
		})
	}
	return list
}

// observe returns the episodes, updated with the problems that a load balancer has at present. An
// episode is the time for which one problem lasts. Of several problems with the same subject, only
// the first counts.
func (list episodes) observe(problems []api.BalancerProblem, now time.Time) (next episodes) {
	for _, e := range list {
		at := slices.IndexFunc(problems, func(p api.BalancerProblem) bool {
			return subjectOf(p) == subjectOf(e.BalancerProblem)
		})
		if at >= 0 {
			next = append(next, e.seen(problems[at], now))
			continue
		}

		// The problem is absent. Remember a fault for graceTime, in case it returns.
		e.present = false
		if e.Level == api.LevelFault && now.Sub(e.last) < graceTime {
			next = append(next, e)
		}
	}

	// Begin an episode for each new problem.
	for _, p := range problems {
		if len(next) >= 2*maxProblems {
			break
		}
		known := slices.ContainsFunc(next, func(e episode) bool { return subjectOf(e.BalancerProblem) == subjectOf(p) })
		if !known {
			next = append(next, episode{BalancerProblem: p, first: now, last: now, present: true})
		}
	}
	return next
}

// seen returns the episode after another observation of its problem. It keeps the old text if only
// numbers differ: each attempt of gossip-lbsync has other process IDs and temporary files, and must
// not cause a write.
func (e episode) seen(p api.BalancerProblem, now time.Time) episode {
	if e.present {
		e.total += now.Sub(e.last)
	} else {
		e.total += reportInterval
		e.returns++
	}

	p.Text = strings.TrimPrefix(p.Text, flapPrefix)
	sameProblem := p.Code == e.Code && slices.Equal(p.Services, e.Services)
	if p.Level != api.LevelOK && sameProblem && equalExceptNumbers(p.Text, e.Text) {
		p.Text = e.Text
	}

	e.BalancerProblem = p
	e.last = now
	e.present = true
	return e
}

func equalExceptNumbers(a, b string) bool {
	return slices.Equal(strings.FieldsFunc(a, unicode.IsDigit), strings.FieldsFunc(b, unicode.IsDigit))
}

// persistent returns the problems to publish. A fault ends with its repair. If it has returned
// twice, it stays until it was absent for graceTime, so that the result does not depend on the
// moment.
func (list episodes) persistent() (problems []api.BalancerProblem) {
	for _, e := range list {
		flaps := e.returns > 1
		tooShort := e.last.Sub(e.first) < graceTime || e.total < flapTime
		repaired := !e.present && !flaps
		if tooShort || repaired {
			continue
		}
		if flaps {
			e.Text = flapPrefix + e.Text
		}
		problems = append(problems, e.BalancerProblem)
	}
	return problems
}
