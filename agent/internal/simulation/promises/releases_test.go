package promises

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// In a scenario with rollouts, each host has the service site. The handler of releaseKey restarts it.
const (
	releaseKey  = "release"
	siteService = `{"name": "site", "port": 80, "check": {"ttl": "1h"}}`

	installTime = 500 * time.Millisecond
	lateFailure = 2 * time.Second // less than rolloutWatch
)

// site is the server on a host. It outlasts the agent. A release of the kind check never passes its
// check, late fails it after lateFailure, and handler fails to install.
type site struct {
	mu        sync.Mutex
	installed string
	since     time.Time
	runs      []string // not checked yet
}

func (s *site) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.installed = ""
}

func (s *site) healthy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !strings.HasPrefix(s.installed, "check") && (!strings.HasPrefix(s.installed, "late") || time.Since(s.since) < lateFailure)
}

// deployer has the clients of a process that concern releases.
type deployer struct {
	site    *site
	changed atomic.Bool // since the last reading
	active  atomic.Bool // the same since the last run of the check
}

func (p *process) releaseChanged() {
	p.changed.Store(true)
	p.active.Store(true)
	p.signal()
}

func (p *process) install(value string) error {
	p.site.mu.Lock()
	p.site.installed, p.site.since, p.site.runs = value, time.Now(), append(p.site.runs, value)
	p.site.mu.Unlock()
	p.releaseChanged()
	if time.Sleep(installTime); strings.HasPrefix(value, "handler") {
		return errors.New("no such package")
	}
	return nil
}

// serveSite reports the health of the site, and signals changes of the release and of its rollouts.
func (p *process) serveSite(ctx context.Context, cfg client.Config) {
	go func() {
		_ = client.FollowEntries(ctx, cfg, releaseKey, func([]api.Entry) { p.releaseChanged() }, func(error) {})
	}()
	follower := must(client.Dial(ctx, cfg))
	go func() {
		defer follower.Close()
		for last := (api.Rollout{}); ctx.Err() == nil; p.releaseChanged() {
			var err error
			for last, err = follower.RolloutStatus(ctx, api.RolloutStatusRequest{Key: releaseKey, After: last.Revision}); err != nil && ctx.Err() == nil; {
				time.Sleep(time.Second) // there is no rollout yet
				last, err = follower.RolloutStatus(ctx, api.RolloutStatusRequest{Key: releaseKey})
			}
		}
	}()
	go func() {
		if known, _ := p.agent.Services(ctx, api.ServicesRequest{}); len(known.Services) == 0 {
			_, _ = p.agent.ServiceRegister(ctx, api.ServiceRegisterRequest{Definition: []byte(siteService)})
		}
		for tick := 0; ctx.Err() == nil; time.Sleep(time.Second) {
			if p.active.Swap(false) {
				tick = 0
			}
			if tick++; tick > 5 && tick%5 != 0 { // each report is saved, which is expensive
				continue
			}
			req := api.CheckUpdateRequest{ID: "service:site", Status: "critical"}
			if p.site.healthy() {
				req.Status = "passing"
			}
			_, _ = p.agent.CheckUpdate(ctx, req) // fails with a full disk, but takes effect
		}
	}()
}

// releaseReading has the answers of one agent about releases. It is zero if no agent runs.
type releaseReading struct {
	ready             bool
	value, http       string // as handlers and templates must see it
	stable, installed string
	drained, critical bool
	rollouts          []api.Rollout
}

func (r releaseReading) inState(state api.RolloutState) bool {
	return slices.ContainsFunc(r.rollouts, func(s api.Rollout) bool { return s.State == state })
}

func (r releaseReading) String() string {
	text := fmt.Sprintf("the value %q (stable %q, installed %q, drained %v)", r.value, r.stable, r.installed, r.drained)
	for _, s := range r.rollouts {
		text += fmt.Sprintf(", %s %s %q", s.ID, s.State, s.Reason)
	}
	return text
}

func (p *process) readRelease() (r releaseReading) {
	ctx := context.Background()
	value, _, err := p.reader.KVGet(ctx, releaseKey)
	stable, _, err2 := p.reader.KVGetStable(ctx, releaseKey)
	list, err3 := p.reader.RolloutList(ctx, releaseKey)
	r.ready, r.value, r.stable, r.rollouts = p.last.ready && errors.Join(err, err2, err3) == nil, string(value.Value), string(stable.Value), list
	if status, body := p.get("/v1/kv/" + releaseKey + "?raw"); status == http.StatusOK {
		r.http = string(body)
	}
	view, _ := p.watcher.Watch()
	r.critical = true
	for _, m := range view.Members {
		if m.Name != p.settings.NodeName {
			continue
		}
		for _, i := range must(m.Instances()) {
			if i.Name == "site" {
				r.drained, r.critical = i.Drain, i.Status != "passing"
			}
		}
	}
	return r
}

// observeReleases checks the releases on all hosts. revised has those with a new view.
func (w *world) observeReleases(revised [maxHosts]bool) {
	w.model.trackFaults()
	var runs [maxHosts][]string
	for h, m := range w.machines {
		r := &w.releases[h]
		if m.process == nil {
			*r = releaseReading{critical: true}
		} else if m.process.changed.Swap(false) || revised[h] {
			*r = m.process.readRelease()
		}
		m.site.mu.Lock()
		if r.installed = m.site.installed; !m.leaving { // it may have promoted, which shows on others later
			runs[h], m.site.runs = m.site.runs, nil
		}
		m.site.mu.Unlock()
	}
	for _, check := range []func(*verdict, releaseReading){ // a promotion on any host explains the values on all
		func(v *verdict, r releaseReading) { v.checkPromotion(r.stable) },
		func(v *verdict, r releaseReading) {
			for _, value := range runs[v.o.index] {
				w.log(fmt.Sprintf("%s installs %q", hostName(v.o.index), value))
			}
			for _, value := range append(runs[v.o.index], r.value, r.http) {
				v.checkAdmission(value)
			}
			v.trackCheck(r)
			v.checkStates(&w.releases)
		},
	} {
		for h, m := range w.machines {
			v := verdict{model: w.model, o: m.member}
			check(&v, w.releases[h])
			w.report(v.found...)
		}
	}
	w.report(w.model.checkDrains(&w.releases)...)
}

// rollOut starts rollouts on several hosts at the same instant.
func (w *world) rollOut(s step) {
	options := api.RolloutOptions{
		Service: "site", Waves: s.option("waves"), MaxUnavailable: strconv.Itoa(w.model.unavailable), NoDrain: s.has("nodrain"),
		Watch: new(api.Duration(rolloutWatch)), Timeout: api.Duration(rolloutTimeout), OnFailure: s.option("failure"),
	}
	only := s.number("only")
	for h := range only {
		options.Members = append(options.Members, hostName(h))
	}
	var refusal error
	started, healthy := 0, w.model.healthy()
	recent := slices.ContainsFunc(w.model.releases, func(r *release) bool { return r.id != "" && time.Since(r.at) < spreadBound })
	valid := healthy && !recent && !slices.ContainsFunc(w.model.runningIn(0), func(h *member) bool {
		own := w.releases[h.index]
		return !own.ready || h.diskFull || w.model.filled > 0 ||
			slices.ContainsFunc(own.rollouts, func(r api.Rollout) bool { return !r.State.Ended() })
	})
	w.model.continued = w.model.continued && !valid
	for i, h := range s.hosts {
		p := w.machines[h].process
		if p == nil {
			continue
		}
		r := w.model.newRelease(s.words[0], func(h int) bool { return only == 0 || h < only })
		var plan api.Rollout
		w.background(fmt.Sprint("rollout ", i), func() (err error) {
			plan, err = p.rpc.RolloutStart(w.t.Context(), api.RolloutStartRequest{Key: releaseKey, Value: []byte(r.value), Options: options})
			return err
		}, func(err error) {
			w.log(fmt.Sprint("start of ", r.value, ": ", plan.ID, " ", err))
			refusal = errors.Join(refusal, err)
			if r.id, r.refused, r.waves = plan.ID, err != nil, map[int]int{}; err == nil {
				started++
				w.model.continued = w.model.continued || !healthy
			}
			for _, m := range plan.Members {
				if m.Wave > 0 {
					r.waves[hostIndex(m.Name)] = m.Wave
				}
			}
		})
	}
	if w.finish(); started > 1 && healthy {
		w.report(violation{"rollouts: concurrent starts succeed", s.String()})
	} else if started == 0 && refusal != nil && valid {
		w.report(violation{"rollouts: refused without a reason", fmt.Sprint(s, ": ", refusal)})
	}
}

func hostIndex(name string) int { return must(strconv.Atoi(name[1:])) }

// control pauses, resumes or aborts the rollout.
func (w *world) control(m *machine, s step) { _ = w.order(m, s.words[0]) } // there may be none

func (w *world) order(m *machine, action string) error {
	if m.process == nil {
		return errors.New("no agent runs")
	}
	w.model.ordering(m.member, action, w.releases[m.index])
	var resp api.Rollout
	err := w.call(func(ctx context.Context) (err error) {
		resp, err = m.process.rpc.RolloutControl(ctx, api.RolloutControlRequest{Key: releaseKey, Action: action})
		return err
	})
	if r := w.model.candidate(resp.ID); r != nil && action == "pause" {
		r.paused = time.Now()
	}
	return err
}

// putRelease is a plain put, which reaches all members at once.
func (w *world) putRelease(m *machine, _ step) {
	if m.process != nil {
		r := w.model.newRelease("plain", nil)
		_ = w.call(func(ctx context.Context) error { // the scenarios about entries check the result
			_, err := m.process.rpc.KVWrite(ctx, api.KVWrite{Key: releaseKey, Value: []byte(r.value)})
			return err
		})
	}
}

// finishRollouts must be called when the faults have ended. An operator must be able to end a paused
// rollout on any agent.
func (w *world) finishRollouts() {
	for _, action := range []string{"resume", "abort", "abort", ""} {
		found, paused := w.model.checkOutcome(&w.releases)
		for end := after(rolloutBound); len(found) > 0 && !passed(end); found, paused = w.model.checkOutcome(&w.releases) {
			w.wait(time.Second)
		}
		if w.report(found...); !paused || !w.model.healthy() || slices.ContainsFunc(w.model.runningIn(0), w.model.crowded) {
			return
		}
		if action == "" {
			w.report(violation{"rollouts: abort does not end a pause", w.releases[0].String()})
			return
		}
		w.log("finally " + action)
		_ = w.order(w.machines[0], action) // it may have ended meanwhile
		w.wait(spreadBound)
	}
}
