package promises

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/update"
	"github.com/gossip/gossip/agent/service"
)

// In a scenario with rollouts, each host has the service site. The handler of releaseKey restarts it.
const (
	releaseKey = "deploy/site/release"
	patience   = 3 // failures_before_critical

	installTime = 500 * time.Millisecond
	coldInstall = 30 * time.Second        // more than rolloutTimeout, and the waves before a new host
	lateFailure = 2 * time.Second         // less than rolloutWatch
	reportLag   = 1500 * time.Millisecond // until a server has reported a change to its ttl check
)

// level is the true state of a check. A higher one is worse.
type level int

const (
	passing level = iota
	warning
	critical
)

var levelNames = []string{"passing", "warning", "critical"}

// siteCheck is a check that a host can have.
type siteCheck struct {
	name     string
	instance string // "" is the node
	untidy   level  // on the hosts that the cluster's option with this name lists
}

var siteChecks = [...]siteCheck{
	{"ttl", "site", passing},
	{"http", "site", warning},
	{"role", "site", critical},    // a standby
	{"disk", "", warning},         // a disk that is nearly full
	{"queue", "worker", critical}, // a second service, which is a standby
	{"green", "green", critical},  // a second instance of site, which is stopped; other hosts lack it
}

// levels has an element for each of siteChecks.
type levels [len(siteChecks)]level

// effect is what a release does. It is part of the value, after a unique name that begins with the kind:
//
//	good
//	handler [on=HOSTS]: the handler fails
//	check [breaks=CHECK] [warning] [on=HOSTS]: the check is critical or warns, by default ttl
//	late [after=D] ...: the same, some time after the handler
//
// With the word slow, the check ttl is critical while the server starts.
type effect struct{ step }

// A deploy allows only some characters in a release.
var (
	toRelease   = strings.NewReplacer(" ", "_", "=", ":", ",", "+")
	fromRelease = strings.NewReplacer("_", " ", ":", "=", "+", ",")
)

func effectOf(value string) effect {
	name, rest, _ := strings.Cut(fromRelease.Replace(value), " ")
	kind, _, _ := strings.Cut(name, "-")
	return effect{step{verb: kind, words: strings.Fields(rest)}}
}

func (e effect) hits(host int) bool    { return e.option("on") == "" || e.names("on", host) }
func (e effect) refuses(host int) bool { return e.verb == "handler" && e.hits(host) }

func (e effect) delay() time.Duration {
	if e.verb != "late" {
		return 0
	}
	return cmp.Or(e.duration("after"), lateFailure)
}

// level returns what the release makes of a check after its delay.
func (e effect) level(host int, c siteCheck) level {
	switch {
	case e.verb != "check" && e.verb != "late" || !e.hits(host) || c.name != cmp.Or(e.option("breaks"), "ttl"):
		return passing
	case e.has("warning"):
		return warning
	}
	return critical
}

// server is the true state of the programs on a host. These options of the cluster set it up:
//
//	poll=D: besides ttl, hosts have the other checks of siteChecks, with this interval
//	CHECK=HOSTS: see siteCheck
//	patient: the check http is critical only after three failures
//	bare=HOSTS have no handler
//	newid=HOSTS register with a new ID after each run of the handler
//	cold=HOSTS need coldInstall for their first run of the handler
//	slow=D: the start of a slow release, which rollouts add to their timeout
//	deploy: rollouts have the rules of gossip deploy
type server struct {
	host  int
	setup step

	installed string    // by the latest run of the handler, also if that has not ended
	running   string    // by the latest run that has ended
	effect    effect    // of running
	since     time.Time // the end of that run
	busy      time.Time // the end of the latest run
	restarts  int
	stopped   bool      // by an operator, until the next run of the handler
	outage    time.Time // until then, the database is down
	blip      bool      // the next run of the check http fails, although the server works
	probed    levels    // by the last runs of the checks
}

func (s server) bare() bool { return s.setup.names("bare", s.host) }

func (s server) has(c siteCheck) bool {
	return c.name == "ttl" || s.setup.option("poll") != "" && (c.name != "green" || s.setup.names("green", s.host))
}

// checkLag is the time until the checks show a change, by the settings of the operator.
func (s server) checkLag() time.Duration {
	lag := s.setup.duration("poll")
	if s.setup.has("patient") {
		lag *= patience
	}
	return lag + 2*reportLag
}

// usual returns the levels with a good release.
func (s server) usual() (l levels) {
	for i, c := range siteChecks {
		if s.setup.names(c.name, s.host) && s.has(c) {
			l[i] = c.untidy
		}
	}
	return l
}

// with returns the levels after a release has taken effect.
func (s server) with(e effect) levels {
	l := s.usual()
	for i, c := range siteChecks {
		if s.has(c) {
			l[i] = max(l[i], e.level(s.host, c))
		}
	}
	return l
}

// levels returns the present ones.
func (s server) levels() levels {
	l := s.usual()
	if passed(s.since.Add(s.effect.delay())) {
		l = s.with(s.effect)
	}
	starting := s.effect.has("slow") && !passed(s.since.Add(s.setup.duration("slow")))
	for i, c := range siteChecks {
		if s.has(c) && (s.stopped && c.instance == "site" || c.name == "http" && !passed(s.outage) || c.name == "ttl" && starting) {
			l[i] = critical
		}
	}
	return l
}

// allow reports whether an instance may get traffic.
func (l levels) allow(instance string) bool {
	for i, c := range siteChecks {
		if l[i] == critical && (c.instance == instance || c.instance == "") {
			return false
		}
	}
	return true
}

// id returns that of the instance of site.
func (s server) id() string {
	if s.setup.names("newid", s.host) {
		return fmt.Sprint("site-", s.restarts)
	}
	return "site"
}

// definition returns an instance with its checks.
func (s server) definition(instance string) []byte {
	id, name, tag := instance, "site", instance
	switch instance {
	case "site":
		id, tag = s.id(), "blue"
	case "worker":
		name = instance
	}
	var checks []map[string]any
	for _, c := range siteChecks {
		if c.instance == instance && s.has(c) {
			checks = append(checks, s.checkDefinition(id+":"+c.name, c))
		}
	}
	return must(json.Marshal(map[string]any{"id": id, "name": name, "tags": []string{tag}, "port": 80, "checks": checks}))
}

func (s server) checkDefinition(id string, c siteCheck) map[string]any {
	if c.name == "ttl" {
		return map[string]any{"id": id, "name": c.name, "ttl": "1h"}
	}
	fields := map[string]any{"id": id, "name": c.name, "tcp": "127.0.0.1:80", "interval": s.setup.option("poll")}
	if c.name == "http" && s.setup.has("patient") {
		fields["failures_before_critical"] = patience
	}
	return fields
}

// site shares the server of a host between its agent and the test. It outlasts the agent.
type site struct {
	mu     sync.Mutex
	server server
	runs   []installation // not checked yet
}

// installation is a run of the handler.
type installation struct{ value, replaces string }

func (s *site) state() server {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.server
}

func (s *site) change(f func(*server)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.server)
}

func (s *site) takeRuns() (runs []installation) {
	s.change(func(*server) { runs, s.runs = s.runs, nil })
	return runs
}

// probe is a run of a check.
func (s *site) probe(name string) service.Status {
	at := slices.IndexFunc(siteChecks[:], func(c siteCheck) bool { return c.name == name })
	l := s.state().levels()[at]
	s.change(func(s *server) {
		// Outside a watch, only a threshold keeps the host in traffic after a failed run.
		if name == "http" && s.blip && (s.setup.has("patient") || time.Since(s.since) < rolloutWatch+reportLag) {
			l, s.blip = critical, false
		}
		s.probed[at] = l
	})
	return service.Status(levelNames[l])
}

// equip gives a host its server, its handler and the checks of its node.
func (m *machine) equip(setup step) {
	s := server{host: m.index, setup: setup}
	m.site.server, m.server = s, s
	if !s.bare() {
		m.settings.EventHandlers = append(slices.Clip(m.settings.EventHandlers), "entry:"+releaseKey+"=install")
	}
	for _, c := range siteChecks {
		if c.instance == "" && s.has(c) {
			m.settings.Checks = append(m.settings.Checks, must(definition.CheckFromObject(s.checkDefinition(c.name, c), true)))
		}
	}
}

// install is the handler. The old release answers the checks until the handler ends.
func (p *process) install(value string) error {
	takes := installTime
	p.site.change(func(s *server) {
		if s.installed == "" && s.setup.names("cold", s.host) {
			takes = coldInstall
		}
		p.site.runs = append(p.site.runs, installation{value, s.installed})
		s.installed, s.busy = value, after(takes)
	})
	p.releaseChanged()
	time.Sleep(takes)
	p.site.change(func(s *server) {
		s.running, s.effect, s.since, s.stopped = value, effectOf(value), time.Now(), false
		s.restarts++
	})
	if p.releaseChanged(); effectOf(value).refuses(p.site.state().host) {
		return errors.New("no such package")
	}
	return nil
}

// runServer registers the instances, and reports to the ttl check. With a full disk, these requests
// fail, but take effect.
func (p *process) runServer(ctx context.Context) {
	var id string
	var reported service.Status
	for tick := 0; ctx.Err() == nil; time.Sleep(time.Second) {
		s := p.site.state()
		if id != s.id() {
			p.register(ctx, s)
			id, reported = s.id(), ""
		}
		if p.active.Swap(false) {
			tick = 0
		}
		status := p.site.probe("ttl")
		if tick++; tick <= 2 || tick%5 == 0 || status != reported { // each report is saved, which is expensive
			_, _ = p.agent.Session().CheckUpdate(ctx, api.CheckUpdateRequest{ID: id + ":ttl", Status: status})
			reported = status
		}
	}
}

// register adds the instances that the agent lacks, and removes those with an earlier ID.
func (p *process) register(ctx context.Context, s server) {
	known, _ := p.agent.Session().Services(ctx, api.ServicesRequest{})
	has := map[string]bool{"": true}
	for _, l := range known.Services {
		has[l.ID] = true
	}
	for _, c := range siteChecks {
		if id := strings.Replace(c.instance, "site", s.id(), 1); s.has(c) && !has[id] {
			_, _ = p.agent.Session().ServiceRegister(ctx, api.ServiceRegisterRequest{Definition: s.definition(c.instance)})
			has[id] = true
		}
	}
	for id := range has {
		if strings.HasPrefix(id, "site-") && id != s.id() {
			_, _ = p.agent.Session().ServiceDeregister(ctx, api.ServiceDeregisterRequest{ID: id})
		}
	}
}

func (w *world) outage(s step) {
	for _, m := range w.machines {
		m.site.change(func(server *server) { server.outage = after(s.duration("for")) })
	}
}

// blip lets one run of a check fail.
func (w *world) blip(m *machine, _ step) {
	m.site.change(func(s *server) { s.blip = true })
}

// shutDown stops a host in the order of the package: pre-stop, the services, and then the agent.
func (w *world) shutDown(m *machine, _ step) {
	if m.process == nil || m.retired {
		return
	}
	m.retired, m.out = true, time.Now()
	_ = w.call(func(ctx context.Context) error { // the host stops in any case
		return m.process.rpc.ServiceUpdate(ctx, api.ServiceUpdateRequest{Action: update.ActionPreStop}, nil, func(api.ServiceUpdateRecord) {})
	})
	m.site.change(func(s *server) { s.stopped = true })
	w.wait(2 * reportLag)
	w.stop(m, step{verb: "stop"})
	m.site.change(func(s *server) { s.stopped = false })
	m.retired = false
}

// retire takes a host out of traffic as an operator does, or back.
func (w *world) retire(m *machine, s step) {
	if m.process == nil {
		return
	}
	if !m.retired {
		m.retiredAt = time.Now()
	} else if s.has("stop") && m.retiredAt.Before(m.server.since) {
		m.unclear = time.Now()
	}
	if m.retired, m.out = true, time.Now(); s.has("off") && m.server.stopped {
		m.rushed = time.Now()
	}
	if s.has("off") {
		m.maintained = time.Time{}
	}
	for _, drain := range []bool{true, false} {
		if on := !s.has("off"); !on || drain == s.has("drain") {
			_ = w.call(func(ctx context.Context) error { // the scenarios about services check the result
				return m.process.rpc.ServiceMaintenance(ctx, api.ServiceMaintenanceRequest{On: on, Drain: drain, Force: true})
			})
		}
	}
	m.site.change(func(server *server) { server.stopped = s.has("stop") })
	if m.retired = !s.has("off"); s.has("maintenance") {
		m.maintained = cmp.Or(m.maintained, time.Now())
	} else if s.has("drain") { // which of both counts is not promised
		m.maintained = time.Time{}
	}
}
