package backend

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/update"
	"github.com/gossip/gossip/agent/x/gate"
)

var gateSteps = []api.GateStep{
	api.GateRead, api.GateRetry, api.GateChanged, api.GateWatched, api.GateNote, api.GateAccept, api.GateReject,
}

// Gate serves clients that judge a change by the health checks of a service. It makes the members
// in req.Nodes carry out one step, such as running the checks again, and returns their checks. It
// waits up to req.Wait for checks that have no result yet.
func (s Session) Gate(ctx context.Context, req api.GateRequest) (api.GateResponse, error) {
	if err := s.allow(access.See, access.Checks, req.Service); err != nil {
		return api.GateResponse{}, err
	}
	if req.Step != api.GateRead { // the other steps change something on the members
		if err := s.allowSome(access.Change, access.Events, ""); err != nil {
			return api.GateResponse{}, err
		}
	}
	if err := checkGate(req); err != nil {
		return api.GateResponse{}, err
	}

	wait := min(max(req.Wait, 0), api.MaxGateWait)
	until := time.Now().Add(wait)
	ctx, cancel := context.WithDeadline(ctx, until.Add(2*streamWait))
	defer cancel()
	stop := context.AfterFunc(s.b.life, cancel) // also end when the agent stops
	defer stop()

	resp := api.GateResponse{Members: map[string]api.GateMember{}}
	known := s.b.cfg.View.Load()
	var names []string
	requested := slices.Sorted(slices.Values(req.Nodes))
	for _, name := range slices.Compact(requested) {
		if _, ok := known.Member(name); ok {
			names = append(names, name)
		} else {
			resp.Members[name] = api.GateMember{Error: peer.ErrUnknownMember.Error()}
		}
	}

	for i, m := range s.b.awaitGates(ctx, names, req, until) {
		if !s.seesOutputs() {
			dropOutputs(m.Instances)
		}
		resp.Members[names[i]] = *m
	}
	return resp, nil
}

// dropOutputs removes the output of each check that may have a page, or may be a script.
func dropOutputs(instances []gate.Instance) {
	for _, i := range instances {
		for n, c := range i.Checks {
			if !c.TTL {
				i.Checks[n].Output = ""
			}
		}
	}
}

func checkGate(req api.GateRequest) error {
	switch {
	case req.Service == "":
		return errors.New("the name of the service is missing")
	case !slices.Contains(gateSteps, req.Step):
		return fmt.Errorf("unknown step %q", req.Step)
	}
	return nil
}

// awaitGates makes members carry out the step, and reads their checks until they have results.
func (b *Backend) awaitGates(ctx context.Context, names []string, step api.GateRequest, until time.Time) []*api.GateMember {
	step.Nodes = nil
	read := step
	read.Step = api.GateRead

	members := make([]*api.GateMember, len(names))
	peer.AskAll(ctx, names, peer.Survey{Again: backOff}, func(ctx context.Context, i int, name string) bool {
		// Only the first request carries the step. If a later one fails, the last answer stays.
		if members[i] == nil {
			members[i] = new(b.askGate(ctx, name, step))
		} else if next := b.askGate(ctx, name, read); next.Error == "" {
			members[i].Instances = next.Instances
		}
		return !awaitsResult(members[i].Instances) || !time.Now().Before(until)
	})
	return members
}

// awaitsResult reports whether a check that the agent runs itself has no result yet.
func awaitsResult(instances []gate.Instance) bool {
	return slices.ContainsFunc(instances, func(i gate.Instance) bool {
		return slices.ContainsFunc(i.Checks, func(c gate.Check) bool { return !c.TTL && c.Last == "" })
	})
}

func (b *Backend) askGate(ctx context.Context, member string, req api.GateRequest) (m api.GateMember) {
	body, _ := json.Marshal(req) // has only texts and numbers
	reply, err := b.cfg.Cluster.Call(ctx, member, peer.KindGate, body, peer.Options{Tries: 2, Length: peer.MaxPacket})
	if err == nil {
		err = json.Unmarshal(reply.Body, &m)
	}
	switch {
	case peer.Unsupported(err):
		return api.GateMember{Unsupported: true}
	case err != nil:
		return api.GateMember{Error: err.Error()}
	}
	return m
}

// answerGate carries out a step of Gate on this agent, and returns the checks of the service. It
// can be called several times for one request. Each step tolerates that.
//
// A baseline records the checks before a change, so that those that already failed are excused.
func (b *Backend) answerGate(_ string, body []byte, _ int) ([]byte, error) {
	var req api.GateRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, err
	}
	if err := checkGate(req); err != nil {
		return nil, err
	}

	var m api.GateMember
	selected := update.Select(req.Service, nil)
	before, _ := b.cfg.Updates.Observe(selected)
	switch req.Step {
	case api.GateRetry: // run the failing checks again
		b.cfg.Updates.RecheckFailed(selected, req.Ignore)
	case api.GateChanged: // the change is made, so require new results
		b.cfg.Updates.Recheck(selected, gate.Changed)
	case api.GateWatched: // the same at a later time, when an unexpired ttl report counts
		b.cfg.Updates.Recheck(selected, gate.Watched)
	case api.GateNote: // a change follows, so save the baseline
		m.Baseline = b.baselines.note(req.Service, before, req.Ignore)
	case api.GateAccept, api.GateReject: // record whether the change has passed
		b.baselines.accept(req.Service, req.Step == api.GateAccept)
	}

	// Read the checks again, because the step may have started them.
	m.Instances, _ = b.cfg.Updates.Observe(selected)
	return json.Marshal(m)
}
