package promises

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// rolloutOptions reads these words of a step:
//
//	waves=W, failure=pause, nodrain, force, ignore=CHECK
//	approve=N: -pause-after
//	errors: -max-errors, for which no load balancer counts
//	only=N: select the first hosts by name
//	blue: select only the instance with this tag
//	all: select all services; it needs only
func (m *model) rolloutOptions(s step) api.RolloutOptions {
	setup := m.members[0].server.setup
	o := api.RolloutOptions{
		Service: "site", Waves: s.option("waves"), MaxUnavailable: strconv.Itoa(m.unavailable), NoDrain: s.has("nodrain"),
		Watch: new(api.Duration(rolloutWatch)), Timeout: api.Duration(rolloutTimeout + setup.duration("slow")), OnFailure: s.option("failure"),
		PauseAfter: s.number("approve"), Force: s.has("force"), Deploy: setup.has("deploy"),
	}
	if s.has("errors") {
		o.MaxErrors = "5%"
	}
	for h := range s.number("only") {
		o.Members = append(o.Members, hostName(h))
	}
	if name := s.option("ignore"); name != "" {
		o.IgnoreChecks = []string{name}
	}
	if s.has("all") {
		o.Service = ""
	} else if s.has("blue") {
		o.ServiceTags = []string{"blue"}
	}
	return o
}

// idle reports whether nothing prevents a rollout.
func (w *world) idle() bool {
	m := w.model
	recent := slices.ContainsFunc(m.releases, func(r *release) bool { return r.id != "" && time.Since(r.at) < spreadBound })
	return m.healthy() && !recent && passed(m.thawed) && !slices.ContainsFunc(m.runningIn(0), func(h *member) bool {
		own := w.releases[h.index]
		return !own.ready || h.diskFull || m.filled > 0 ||
			slices.ContainsFunc(own.rollouts, func(r api.Rollout) bool { return !r.State.Ended() })
	})
}

// rollOut starts rollouts on several hosts at the same instant.
func (w *world) rollOut(s step) {
	var refusal error
	started, healthy, valid := 0, w.model.healthy(), w.idle()
	for i, h := range s.hosts {
		p := w.machines[h].process
		if p == nil {
			continue
		}
		r := w.model.newRollout(w.model.newValue(s), w.releases[h].stable, s)
		valid = valid && !w.model.mayRefuse(r)
		req := api.RolloutStartRequest{Key: releaseKey, Value: []byte(r.value), Options: w.model.rolloutOptions(s)}
		isolated := w.model.isolated(w.machines[h].member)
		var plan api.Rollout
		w.background(fmt.Sprint("rollout ", i), func() (err error) {
			plan, err = p.rpc.RolloutStart(w.t.Context(), req)
			return err
		}, func(err error) {
			w.planned(w.machines[h], r, plan, err)
			if err == nil && isolated {
				w.report(violation{"rollouts: started while isolated", s.String()})
			}
			if refusal = errors.Join(refusal, err); err == nil {
				started++
			}
		})
	}
	if w.finish(); started > 1 && healthy {
		w.report(violation{"rollouts: concurrent starts succeed", s.String()})
	} else if started == 0 && refusal != nil && valid {
		w.report(violation{"rollouts: refused without a reason", fmt.Sprint(s, ": ", refusal)})
	}
}

// planned applies the response to a start.
func (w *world) planned(m *machine, r *release, plan api.Rollout, err error) {
	w.log(fmt.Sprint("start of ", r.value, ": ", plan.ID, " ", plan.Members, " ", err))
	m.process.releaseChanged()
	r.id, r.refused, r.waves = plan.ID, err != nil, map[int]int{}
	for _, m := range plan.Members {
		if m.Wave > 0 {
			r.waves[hostIndex(m.Name)] = m.Wave
		}
	}
	if v := (verdict{model: w.model, o: m.member}); err == nil {
		v.checkPlan(r)
		w.report(v.found...)
	}
}

func hostIndex(name string) int { return must(strconv.Atoi(name[1:])) }

// startAgain repeats the start of a rollout that has not ended. If it can end at this moment, that is
// a dry run.
func (w *world) startAgain(m *machine, _ step) {
	own := w.releases[m.index]
	if len(own.rollouts) == 0 {
		return
	}
	status := own.rollouts[0]
	r := w.model.candidate(status.ID)
	if r == nil || !w.model.undisturbed(r) || r.aborted || r.overwritten || !passed(w.model.thawed) ||
		status.State != api.RolloutRunning && status.State != api.RolloutPaused {
		return
	}
	req := api.RolloutStartRequest{Key: releaseKey, Value: []byte(r.value), Options: w.model.rolloutOptions(r.options)}
	req.DryRun = status.State != api.RolloutPaused && time.Since(r.at) > time.Second
	var resp api.Rollout
	err := w.call(func(ctx context.Context) (err error) {
		resp, err = m.process.rpc.RolloutStart(ctx, req)
		return err
	})
	if (resp.ID != r.id || !resp.Existing) && w.releases[m.index].inState(status.State) {
		w.report(violation{"rollouts: a repeated start does not follow", fmt.Sprintf("%s: %q, %v", r.value, resp.ID, err)})
	}
}

// undo rolls out the value before the latest promotion. That value is then not unique, so the step
// first waits until no host has it.
func (w *world) undo(m *machine, _ step) {
	w.settle(step{})
	w.wait(spreadBound)
	last := w.model.candidate(w.releases[m.index].stable)
	if !w.idle() || last == nil || last.previous == "" || last.overwritten {
		return
	}
	options := last.options.without("approve=" + last.options.option("approve"))
	if last.deploy {
		options = options.without("only=" + options.option("only")).without("failure=" + options.option("failure"))
	}
	if options.option("only") == "" {
		options = options.without("force")
	}
	r := w.model.newRollout(last.previous, last.value, options)
	r.undo = true
	var plan api.Rollout
	err := w.call(func(ctx context.Context) (err error) {
		plan, err = m.process.rpc.RolloutUndo(ctx, api.RolloutUndoRequest{Key: releaseKey, ID: last.id, Force: options.has("force")})
		return err
	})
	if w.planned(m, r, plan, err); err != nil && !w.model.mayRefuse(r) {
		w.report(violation{"rollouts: refused without a reason", fmt.Sprint("undo of ", last.value, ": ", err)})
	}
}

// rollOutOthers rolls out more keys than the agents keep rollouts. No handler has them.
func (w *world) rollOutOthers(m *machine, _ step) {
	const kept = 20
	w.wait(spreadBound)
	options := api.RolloutOptions{Members: []string{hostName(m.index)}, NoDrain: true, Watch: new(api.Duration), Timeout: api.Duration(time.Second)}
	options.Force = true // the keys are new
	for i := 0; i <= kept && m.process != nil && w.idle(); i++ {
		if err := w.call(func(ctx context.Context) error {
			r, err := m.process.rpc.RolloutStart(ctx, api.RolloutStartRequest{Key: fmt.Sprint("other/", i), Value: []byte("on"), Options: options})
			for err == nil && !r.State.Ended() {
				r, err = m.process.rpc.RolloutStatus(ctx, api.RolloutStatusRequest{ID: r.ID, After: r.Revision})
			}
			return err
		}); err != nil {
			w.report(violation{"rollouts: that of another key does not end", err.Error()})
		}
	}
}

// approveLate resumes the rollouts that have ended, by their IDs. That must not concern the present one.
func (w *world) approveLate(m *machine, _ step) {
	for _, old := range w.releases[m.index].rollouts {
		if old.State.Ended() && w.call(func(ctx context.Context) error {
			_, err := m.process.rpc.RolloutControl(ctx, api.RolloutControlRequest{ID: old.ID, Action: api.RolloutResume})
			return err
		}) == nil {
			w.report(violation{"rollouts: a late approval succeeds", fmt.Sprint("of ", old.ID, ", which is ", old.State)})
		}
	}
}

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
	} else if r != nil && action == "abort" {
		r.abortTaken = true
	}
	w.log(fmt.Sprint(action, " of ", resp.ID, ": ", err))
	return err
}

// freeze stops the writes of the whole cluster, or allows them again. A thaw has no effect on an agent
// that has missed the freeze.
func (w *world) freeze(m *machine, s step) {
	if m.process == nil {
		return
	}
	w.wait(time.Until(w.model.toggled.Add(noticeBound)))
	informed := w.model.healthy() || !w.model.faulted && m.starts == 1
	w.model.freezing(s.has("on"))
	err := w.call(func(ctx context.Context) error { return m.process.rpc.KVFreeze(ctx, s.has("on"), "") })
	w.model.froze(s.has("on"), err == nil && informed)
}

// protect marks the key, and waits until all agents know that.
func (w *world) protect(m *machine, _ step) {
	if m.process == nil {
		return
	}
	w.model.protected = w.call(func(ctx context.Context) error {
		_, err := m.process.rpc.KVProtect(ctx, api.KVProtectRequest{Key: releaseKey})
		return err
	}) == nil
	w.wait(noticeBound)
}

// putRelease is a plain write, which reaches all members at once unless the key is protected. Only then
// do the words same and delete apply.
func (w *world) putRelease(m *machine, s step) {
	if m.process == nil {
		return
	}
	stable := w.releases[m.index].stable
	guarded := w.model.protected && !s.has("force") && (w.model.healthy() || !w.model.faulted && m.starts == 1)
	write, method := api.KVWrite{Key: releaseKey, Value: []byte(w.model.newValue(s))}, http.MethodPut
	switch {
	case !guarded:
		for _, r := range w.model.releases {
			r.overwritten = true
		}
		defer func() { w.model.put = time.Now() }()
	case stable != "" && s.has("same"):
		write.Value = []byte(stable)
	case stable != "" && s.has("delete"):
		write.Value, write.Delete, method = nil, true, http.MethodDelete
	default:
		w.model.barred = append(w.model.barred, string(write.Value))
	}
	err := w.call(func(ctx context.Context) error {
		if s.has("http") {
			return m.process.send(ctx, method, "kv/"+releaseKey, write.Value)
		}
		_, err := m.process.rpc.KVChange(ctx, api.KVWriteRequest{Writes: []api.KVWrite{write}, Force: s.has("force"), NoWait: true})
		return err
	})
	if !guarded || !passed(w.model.thawed) || savedOnlyHere(err) && s.has("same") { // the scenarios about entries check other results
		return
	}
	refused := err != nil && strings.Contains(err.Error(), "gossip deploy site")
	if same := stable != "" && s.has("same"); same && err != nil && !m.diskFull || !same && !refused {
		w.report(violation{"rollouts: wrong result of a write to a protected key", fmt.Sprint(s, ": ", err)})
	}
}

// settle waits until no agent reports a rollout that runs or rolls back.
func (w *world) settle(step) {
	active := func(r releaseReading) bool { return r.inState("running") || r.inState("rolling-back") }
	for end := after(rolloutBound); slices.ContainsFunc(w.releases[:], active) && !passed(end); {
		w.wait(time.Second)
	}
}

// finishRollouts must be called when the faults have ended. An operator must be able to end a paused
// rollout on any agent. One resume may be for a pause or a freeze, and one for an approval.
func (w *world) finishRollouts() {
	for _, action := range []string{"resume", "resume", "abort", "abort", ""} {
		found, paused := w.model.checkOutcome(&w.releases)
		for end := after(rolloutBound); len(found) > 0 && !passed(end); found, paused = w.model.checkOutcome(&w.releases) {
			w.wait(time.Second)
		}
		running := w.model.runningIn(0)
		if w.report(found...); !paused || w.model.faulted && !w.model.healthy() || slices.ContainsFunc(running, w.model.crowded) {
			return
		}
		m := w.machines[running[0].index]
		if action == "" {
			w.report(violation{"rollouts: abort does not end a pause", w.releases[m.index].String()})
			return
		}
		if !passed(w.model.thawed) {
			w.take(step{verb: "freeze", hosts: []int{m.index}, words: []string{"off"}})
			w.wait(noticeBound)
		}
		w.log("finally " + action)
		_ = w.order(m, action) // it may have ended meanwhile
		w.wait(spreadBound)
	}
}
