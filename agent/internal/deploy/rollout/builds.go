package rollout

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/update"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// A release names its images by tags, which can move. So the promotion stores the builds that the
// hosts run, and this file passes them to the installer of a host that comes later. They are in the
// progress of the deploy, because the value of the key is what users write, compare and sign.
// install/tested_builds.go has the installer's part.

const (
	// storeWait limits the wait of a late install for the records of its deploy.
	storeWait = 2 * time.Minute
	storePoll = 50 * time.Millisecond
)

// ownDigests returns the digests with which this member has installed the candidate, or nil.
func (m *Manager) ownDigests(plan *decide.Plan) protocol.Digests {
	report, _, _ := m.cfg.Installs.Report(plan.Options.Service)
	if !m.observed(plan) || report.Order.ID() != releaseIn(candidate(plan, m.store)) {
		return nil
	}
	return report.Digests
}

// buildsToStore returns the builds of a rollout that the given members have just confirmed. A repair
// reaches only some hosts, and leaves the builds as they were.
func (r records) buildsToStore(plan *decide.Plan, confirmed []string, answers map[string]answer) protocol.Builds {
	if plan.Kind() == kind.Repair {
		return r.buildsAt(plan.Key, plan.Base)
	}

	var hosts []protocol.Digests
	for _, name := range confirmed {
		hosts = append(hosts, answers[name].Digests)
	}
	return protocol.BuildsOf(hosts)
}

// buildsAt returns the builds of a version of a key, or "". Until its promotion, a repair or an undo
// has those of the release that it restores.
func (r records) buildsAt(key string, version uint64) protocol.Builds {
	for _, plan := range r.plans {
		if plan.Key != key || plan.Version != version {
			continue
		}

		stored := decide.Rollout{Plan: plan, Order: r.orders[plan.ID], Progress: r.progress[plan.ID]}.Current().Builds
		restored := plan.Base
		if undone := r.plans[plan.Undoes]; undone != nil {
			restored = undone.Base
		} else if plan.Kind() != kind.Repair {
			return stored
		}
		if stored != "" || restored >= version {
			return stored
		}
		return r.buildsAt(key, restored)
	}
	return ""
}

// InstallsRelease reports whether the variables of an entry handler are those for the release of a service.
func InstallsRelease(env []string) bool {
	return phrase.Service(variable(env, "GOSSIP_ENTRY_KEY")) != ""
}

// BuildsEnv returns the further variables for the installer of a release: its tested builds, and whether
// this host must serve even without them. env has the variables that the handler has so far.
func (m *Manager) BuildsEnv(ctx context.Context, env []string) ([]string, error) {
	key := variable(env, "GOSSIP_ENTRY_KEY")
	name := phrase.Service(key)
	if _, followed, _ := m.cfg.Installs.Report(name); !followed {
		return nil, nil
	}

	// A host that catches up may get the release before the records, and before the other instances.
	if outsideRollout := variable(env, "GOSSIP_ROLLOUT") == ""; outsideRollout {
		if err := m.awaitStore(ctx); err != nil {
			return nil, err
		}
	}

	version, _ := strconv.ParseUint(variable(env, "GOSSIP_ENTRY_VERSION"), 10, 64)
	records, _ := m.loadOwn()
	alone := m.cfg.Entries.Ready() == nil && !OthersServe(m.cfg.View.Load(), name)
	return []string{
		protocol.EnvBuilds + "=" + string(records.buildsAt(key, version)),
		protocol.EnvAlone + "=" + strconv.FormatBool(alone),
	}, nil
}

// awaitStore waits up to storeWait until the store is complete. It fails only if the handler is
// killed, or the agent stops.
func (m *Manager) awaitStore(ctx context.Context) error {
	deadline := time.Now().Add(storeWait)
	for m.cfg.Entries.Ready() != nil && time.Now().Before(deadline) {
		if err := cmp.Or(life.Sleep(ctx, storePoll), m.life.Err()); err != nil {
			return err
		}
	}
	return nil
}

// OthersServe reports whether another host serves a service, or will again after its update. The held
// instances of a failed member do not count: a new host may be its replacement.
func OthersServe(snap *view.Snapshot, name string) bool {
	serving := func(c service.Candidate) bool {
		return c.Node.Name != snap.Local && c.Node.Status == api.StatusAlive && (usable(c) || update.InProgress(c))
	}
	return slices.ContainsFunc(snap.Candidates(service.Selector{Name: name}), serving)
}

// variable returns the value of a variable in an environment, or "".
func variable(env []string, name string) string {
	for _, line := range env {
		if value, found := strings.CutPrefix(line, name+"="); found {
			return value
		}
	}
	return ""
}
