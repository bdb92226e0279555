package promises

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// deployer has the clients of a process that concern releases.
type deployer struct {
	site    *site
	changed atomic.Bool                 // since the last reading
	active  atomic.Bool                 // the same since the last report to the ttl check
	status  atomic.Pointer[api.Rollout] // of the latest rollout, unless it has been checked
	blocked atomic.Pointer[string]      // the value that a blocking query waits with; nil after an error
}

func (p *process) releaseChanged() {
	p.changed.Store(true)
	p.active.Store(true)
	p.signal()
}

// serveSite runs the server, and signals changes of the release and of its rollouts.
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
			p.status.Store(new(last))
		}
	}()
	go p.runServer(ctx)
	go p.blockOnRelease(ctx)
}

// blockOnRelease reads the release with the blocking queries of Consul's API.
func (p *process) blockOnRelease(ctx context.Context) {
	transport := &http.Transport{DialContext: p.sockets.Dial}
	defer transport.CloseIdleConnections()
	for index := "0"; ctx.Err() == nil; {
		url := "http://" + httpAddr + "/v1/kv/" + releaseKey + "?raw&index=" + index
		resp, err := transport.RoundTrip(must(http.NewRequestWithContext(ctx, http.MethodGet, url, nil)))
		var value []byte
		if err == nil {
			value, err = io.ReadAll(resp.Body)
			resp.Body.Close()
		}
		if err == nil && (resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusNotFound) {
			index = resp.Header.Get("X-Consul-Index")
			p.blocked.Store(new(string(value)))
		} else {
			index = "0"
			p.blocked.Store(nil)
			time.Sleep(time.Second)
		}
	}
}

// releaseReading has the answers of one agent about releases. It is zero if no agent runs.
type releaseReading struct {
	ready             bool
	value, http       string // as handlers and templates must see it
	stable, installed string
	drained           bool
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
	for _, m := range view.Members {
		if m.Name != p.settings.NodeName {
			continue
		}
		for _, i := range must(m.Instances()) {
			r.drained = r.drained || i.Drain && strings.HasPrefix(i.ID, "site")
		}
	}
	return r
}

// observeReleases checks the releases on all hosts. revised has those with a new view.
func (w *world) observeReleases(revised [maxHosts]bool) {
	var runs [maxHosts][]installation
	var promoted [maxHosts]string // the stable values of agents that leave, and may still drive
	hosts := slices.DeleteFunc(slices.Clone(w.machines[:]), func(m *machine) bool { return m.starts == 0 })
	for _, m := range hosts {
		r := &w.releases[m.index]
		if m.process == nil {
			*r = releaseReading{}
		} else if m.process.changed.Swap(false) || revised[m.index] {
			*r = m.process.readRelease()
			if known := m.process.blocked.Load(); known != nil && r.ready && *known != r.http {
				w.report(violation{"rollouts: a blocking query misses a value", fmt.Sprintf("%s has %q, not %q", hostName(m.index), r.http, *known)})
			}
		}
		m.server = m.site.state()
		if r.installed = m.server.installed; m.leaving == nil {
			runs[m.index] = m.site.takeRuns()
		} else if stable, _, err := m.leaving.reader.KVGetStable(w.t.Context(), releaseKey); err == nil {
			promoted[m.index] = string(stable.Value) // others may get the record of the rollout before the value
		}
	}
	w.model.trackFaults()
	w.model.trackServers()
	w.model.trackUndos()
	for _, check := range []func(*verdict, releaseReading){ // a promotion on any host explains the values on all
		func(v *verdict, r releaseReading) { v.checkPromotion(cmp.Or(r.stable, promoted[v.o.index])) },
		func(v *verdict, r releaseReading) {
			for _, run := range runs[v.o.index] {
				w.log(fmt.Sprintf("%s installs %q", hostName(v.o.index), run.value))
				v.checkAdmission(run.value)
				v.checkRestart(run, r)
			}
			v.checkAdmission(r.value)
			v.checkAdmission(r.http)
			v.checkLastServer(&w.releases)
		},
		func(v *verdict, _ releaseReading) {
			v.checkStates(&w.releases)
			if p := w.machines[v.o.index].process; p != nil {
				v.checkPhases(p.status.Swap(nil))
			}
		},
	} {
		for _, m := range hosts {
			v := verdict{model: w.model, o: m.member}
			check(&v, w.releases[m.index])
			w.report(v.found...)
		}
	}
	w.report(w.model.checkDrains(&w.releases)...)
}
