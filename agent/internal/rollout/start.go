package rollout

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/bundle"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/rollout/decide"
	"github.com/gossip/gossip/agent/internal/rollout/kind"
	"github.com/gossip/gossip/agent/internal/rollout/running"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
)

// A start waits this long for a concurrent one to give up, and for a newer version of the key.
const (
	claimWait  = 10 * time.Second
	planWait   = time.Second
	claimPause = 50 * time.Millisecond
	// maxClaimPause limits the pause between two surveys, which doubles: each asks all agents.
	maxClaimPause = time.Second
)

// Request starts a rollout.
type Request struct {
	api.RolloutStartRequest
	Undoes string // the ID of the rollout whose earlier value it brings back
	Caller string // see api.Rollout.StartedBy
	Viewer Viewer

	drainStated bool // Options.Drain is not the default
}

func (req *Request) kind() kind.Kind { return kind.Of(req.Options, req.Undoes) }

// Begin plans a rollout, and starts it unless the request is a dry run. If a rollout with the same
// value has not ended, Begin returns that one.
func (m *Manager) Begin(ctx context.Context, req Request) (api.Rollout, error) {
	var err error
	req.forDeploy()
	if req.Options, err = req.Options.Complete(); err != nil {
		return api.Rollout{}, err
	}
	if existing, found := m.existing(req); found {
		return existing, nil
	}
	status, err := m.begin(ctx, req)
	// The plan of a concurrent start follows its claim.
	for until := time.Now().Add(planWait); err != nil; {
		if existing, found := m.existing(req); found {
			return existing, nil
		}
		if !errors.Is(err, errConcurrent) || time.Now().After(until) || life.Sleep(ctx, claimPause) != nil {
			break
		}
	}
	return status, err
}

// existing returns the rollout that already does what a request asks for.
func (m *Manager) existing(req Request) (api.Rollout, bool) {
	records, _ := m.load()
	r, err := m.find(records, req.Key, "")
	// Hosts that a rollout has passed would miss the files of a later restart.
	if err != nil || !active(r) || m.cfg.Entries.Ready() != nil || req.kind() == kind.Restart {
		return api.Rollout{}, false
	}
	e := candidate(r.Plan, m.store)
	s := m.statusFor(req.Viewer, r, m.cfg.View.Load())
	if e == nil || !sameValue(e.Value, req.Value) || e.Flags != req.Flags || req.If != nil && *req.If != s.StableVersion {
		return api.Rollout{}, false
	}
	theirs, _ := json.Marshal(r.Plan.Options) // plain data
	if own, _ := json.Marshal(req.Options); !slices.Equal(own, theirs) {
		s.Warnings = append(slices.Clip(s.Warnings), "the rollout keeps its own options, which differ; abort it to use others")
	}
	s.Existing = true
	return s, true
}

func (m *Manager) begin(ctx context.Context, req Request) (api.Rollout, error) {
	options := req.Options
	if err := m.cfg.Entries.Admits(req.Key, req.Value); err != nil {
		return api.Rollout{}, err
	}
	snap, err := m.trustedView()
	if err != nil {
		return api.Rollout{}, err
	}
	chosen, err := choose(snap, options)
	if err != nil {
		return api.Rollout{}, err
	}
	if name := unknownCheck(chosen, options); name != "" && !options.Force {
		return api.Rollout{}, fmt.Errorf("no selected member has a check %q to ignore; if the candidate adds it, use force", name)
	}
	records, _ := m.loadOwn()
	if err := records.checkRunning(m.store, req); err != nil { // before the survey, because deploys repeat the request
		return api.Rollout{}, err
	}
	id := ""
	if !req.DryRun {
		if id, err = m.claim(req.Key); err != nil {
			return api.Rollout{}, err
		}
		defer m.unclaim(req.Key)
	}
	answers, err := m.survey(ctx, id, question{
		Key:      req.Key,
		Service:  options.Service,
		replaces: req.kind().Deploys() && req.DryRun,
	})
	if err != nil {
		return api.Rollout{}, err
	}
	intended := countIntended(snap, options, answers)
	plan, err := m.arrange(ctx, req, describe(snap, chosen, options, answers, intended), intended)
	if err != nil {
		return api.Rollout{}, err
	}
	plan.ID = id
	plan.Key = req.Key
	plan.Flags = req.Flags
	plan.Starter = m.cfg.Self
	plan.Alone = len(answers) == 1
	plan.Warn(slices.DeleteFunc(slices.Collect(maps.Keys(answers)), func(name string) bool {
		return !answers[name].Reads
	}))
	plan.Undoes, plan.Caller, plan.Servers = req.Undoes, req.Caller, selectedServers(chosen, options, intended)
	away := m.awayWarnings(plan)
	plan.Warnings = append(plan.Warnings, away...)
	plan.Away = len(away) > 0
	if err := m.checkTraffic(ctx, plan, snap, answers); err != nil {
		return api.Rollout{}, err
	}
	var stable []byte
	if e := m.store.Get(req.Key); e != nil {
		plan.Base = uint64(e.Version)
		if !e.Deleted {
			plan.Created = uint64(e.Created)
			plan.StableFlags = e.Flags
			stable = e.Value
		}
	}
	if plan.Kind().Reinstalls() && !sameValue(stable, req.Value) {
		return api.Rollout{}, fmt.Errorf("%s is not the release of %s, so it cannot be installed again", bundle.IDOf(req.Value), options.Service)
	}
	status, err := m.admit(req, plan, stable, snap, answers)
	if err == nil && !req.DryRun {
		m.save(ctx)
	}
	return status, err
}

// admit publishes a plan if it is within the limits, and the request is no dry run.
func (m *Manager) admit(req Request, plan *decide.Plan, stable []byte, snap *view.Snapshot, answers map[string]answer) (api.Rollout, error) {
	m.admitMu.Lock()
	defer m.admitMu.Unlock()
	records, _ := m.loadOwn()
	warnings, err := records.checkUndoable(m.store, req, stable, snap.Members, answers)
	if err = cmp.Or(err, records.checkRunning(m.store, req)); err != nil {
		return api.Rollout{}, err
	}
	plan.Warnings = append(plan.Warnings, warnings...)
	status := m.status(decide.Rollout{Plan: plan}, snap)
	if req.If != nil && *req.If != status.StableVersion {
		return api.Rollout{}, fmt.Errorf("%q has version %d, not %d; nothing was changed", req.Key, status.StableVersion, *req.If)
	}
	if req.DryRun {
		status.State = api.RolloutPlanned
		status.Wave = 0
		return status, nil
	}
	if err := m.publish(plan, stable, req.Value); err != nil {
		return api.Rollout{}, err
	}
	return m.status(decide.Rollout{Plan: plan}, snap), nil
}

// checkRunning returns running.ErrLimit if a request must wait for the rollouts of other keys. The undo
// of a deploy is for emergencies, and never waits.
func (r records) checkRunning(store kv.Reader, req Request) error {
	others := slices.DeleteFunc(r.all(store), func(one decide.Rollout) bool {
		return one.Plan.Key == req.Key || !active(one)
	})
	if len(others) >= running.Limit && !req.DryRun && req.kind() != kind.Undo {
		return running.ErrLimit
	}
	return nil
}

// awayWarnings names the selected services whose requests go to another site.
func (m *Manager) awayWarnings(plan *decide.Plan) (list []string) {
	for _, f := range m.cfg.Failovers() {
		for name := range plan.Servers {
			if strings.EqualFold(name, f.Service) {
				list = append(list, fmt.Sprintf("the traffic of %s is in the site %s, so only checks test the candidate", f.Service, f.Site))
			}
		}
	}
	return list
}

func (m *Manager) trustedView() (*view.Snapshot, error) {
	snap := m.cfg.View.Load()
	if why := snap.Confidence.Distrust(); why != "" {
		return nil, errors.New(why)
	}
	return snap, nil
}

// publish writes the entries of a new rollout, and deletes those of the oldest.
func (m *Manager) publish(plan *decide.Plan, stable, value []byte) error {
	records, _ := m.load()
	values := []kv.Write{{Key: partKey(plan.ID, partStable), Value: stable}, {Key: partKey(plan.ID, partCandidate), Value: value}}
	if err := m.cfg.Entries.WriteReserved(append(records.obsolete(m.store, m.cfg.Now()), values...)...); err != nil {
		return err
	}
	plan.Version, plan.Started = uint64(m.store.Get(values[1].Key).Version), m.cfg.Now().UTC()
	if err := m.write(partKey(plan.ID, partPlan), plan); err != nil {
		undo := m.cfg.Entries.WriteReserved(kv.Write{Key: values[0].Key, Delete: true}, kv.Write{Key: values[1].Key, Delete: true})
		return fmt.Errorf("cannot store the plan: %w", errors.Join(err, undo))
	}
	m.cfg.Log.Info("a rollout has started", "key", plan.Key, "id", plan.ID)
	return nil
}

// save waits for the disk. A failure stops nothing: the entries are on the other agents too, and the
// store reports a failing disk.
func (m *Manager) save(ctx context.Context) {
	if err := m.cfg.Entries.Save(ctx); err != nil && ctx.Err() == nil {
		m.cfg.Log.Warn("the state of a rollout is not saved", "err", err)
	}
}

func (m *Manager) claim(key string) (id string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.claims[key] != "" {
		return "", concurrent(key, m.cfg.Self)
	}
	var random [4]byte
	_, _ = rand.Read(random[:]) // never fails
	m.claims[key] = hex.EncodeToString(random[:])
	return m.claims[key], nil
}

func (m *Manager) unclaim(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.claims, key)
}

var errConcurrent = errors.New("is being started")

func concurrent(key, member string) error {
	return fmt.Errorf("another rollout of %q %w on %s", key, errConcurrent, member)
}

// survey asks all gossip agents, and fails if one has a rollout of the key or is starting one. Each
// starter claims the key before it asks, so of two at least one sees the other. The greater ID gives
// up. The smaller one waits for that, because the other may have seen nothing.
func (m *Manager) survey(ctx context.Context, id string, q question) (map[string]answer, error) {
	for until, pause := time.Now().Add(claimWait), claimPause; ; pause = min(2*pause, maxClaimPause) {
		voters := newQuorum(m.cfg.View.Load(), math.MaxInt)
		answers := m.askAll(ctx, voters.live, q, nil)
		if err := errors.Join(ctx.Err(), voters.check(answers)); err != nil {
			return nil, err
		}
		records, _ := m.load()
		var pending error
		for name, a := range answers {
			plan := records.plans[a.Active]
			switch {
			case q.replaces:
			case plan != nil && active(records.rollout(plan, m.store)):
				return nil, fmt.Errorf("rollout %s of %q has not ended; see 'gossip rollout status', or abort it", a.Active, q.Key)
			case a.Claim != "" && id != "" && a.Claim < id:
				return nil, concurrent(q.Key, name)
			case a.Claim != "" && id != "" && a.Claim > id, a.Active != "" && plan == nil:
				pending = concurrent(q.Key, name)
			case a.Stable > answers[m.cfg.Self].Stable:
				pending = fmt.Errorf("%s has a newer version of %q than this agent; see 'gossip kv status'", name, q.Key)
			}
		}
		if pending == nil {
			return answers, nil
		}
		if time.Now().After(until) || life.Sleep(ctx, pause) != nil {
			return nil, pending
		}
	}
}
