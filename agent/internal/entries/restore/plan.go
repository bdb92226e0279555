// Package restore plans the restore of a backup: which entries and tokens change, which handlers
// then run, and when a restore must be refused. It only reads from the agent.
//
// A running cluster keeps its gossip keys, also with -other-cluster, which
// agent/cmd/gossip/testdata/backup_restore.txtar tests. Only a rebuild takes the keys of the
// backup, in agent/internal/cli/storecmd/restore_rebuild.go.
package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/entries/backup"
	"github.com/gossip/gossip/agent/internal/entries/importer"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Request is a backup with the user's choices. The cluster either runs, or is lost. In the second
// case, a new agent "waits" for its cluster, and the restore founds that with the backup.
type Request struct {
	File      *backup.File
	Selection backup.Selection

	Force         bool // as in importer.Options
	SkipProtected bool // as in importer.Options
	Check         bool // the plan will only be shown
	Delete        bool // delete the keys that the backup lacks
	OtherCluster  bool // accept the backup of another cluster
	FileTokens    bool // restore tokens that the agent's tokens_file no longer has
	Found         bool // a waiting agent may found the cluster
}

// Plan is what a restore does.
type Plan struct {
	importer.Plan
	Options  importer.Options // for the writes
	Agent    api.BackupResponse
	Tokens   TokenPlan
	Kept     []Row     // what is not in the backup
	Handlers []Handler // what acts on the changes
	Unknown  []string  // members whose handlers are not known
	// KeepsVersions means that the restore rebuilds the cluster of the backup, which may still run
	// elsewhere.
	KeepsVersions bool
}

// Row describes what happens to a token or a key, and why.
type Row struct{ Change, Name, Detail string }

// ReadEntries returns all entries of the agent, as for a backup. Unless stale is set, it fails if
// the agent may lack some.
type ReadEntries func(stale bool) ([]api.Entry, error)

// Count returns the number of entries and tokens that change.
func (p Plan) Count() int { return len(p.Writes) + p.Tokens.Changes }

// Matches reports whether two plans replace the same versions, with the same effects.
func (p Plan) Matches(other Plan) bool {
	samePreview := slices.Equal(p.Rows, other.Rows) &&
		slices.Equal(p.Tokens.Rows, other.Tokens.Rows) &&
		slices.Equal(p.Handlers, other.Handlers)
	if !samePreview || p.Agent.Waiting != other.Agent.Waiting {
		return false
	}

	for _, e := range p.Writes {
		if p.Versions[e.Key] != other.Versions[e.Key] {
			return false
		}
	}
	return true
}

// Plan compares the backup with the cluster, and changes nothing. It fails if the options do not
// allow a restore into this cluster. Even then, p.Incomplete tells whether the agent may lack entries.
func (r *Request) Plan(
	ctx context.Context, cl *client.Client, agent api.BackupResponse, read ReadEntries,
) (p Plan, err error) {
	p.Agent = agent
	p.Options = importer.Options{Force: r.Force, SkipProtected: r.SkipProtected, KeepRollouts: true}
	if p.Agent.Waiting { // the agent is invited and has not reached its cluster, so the restore founds it
		if err := r.checkFounding(); err != nil {
			return p, err
		}
		p.Options.Founding = true
		// Write protected keys, too: a new cluster runs no release that a rollout would have to replace.
		p.Options.Force = true
	}

	// Read the present entries before the comparison. Each write will require the version that is
	// read here (p.Versions), so it fails if its key changes in the meantime.
	allowStale := p.Agent.Waiting
	present, err := read(allowStale)
	if err != nil {
		return p, fmt.Errorf("the agent may lack data: %w", err)
	}

	onlyInCluster := r.File.Lacks(present)
	entries, kept := r.selectEntries(present, onlyInCluster)
	p.Kept = kept
	if p.Plan, err = importer.NewPlan(ctx, cl, entries, p.Options); err != nil {
		return p, err
	}
	p.Versions = make(map[string]uint64, len(present))
	for _, e := range present {
		p.Versions[e.Key] = e.Version
	}

	// Refuse the backup of another cluster. A store with another ID but the same cluster name is
	// accepted only if it would lose nothing, because all its entries are in the backup.
	overwritesValue := slices.ContainsFunc(p.Changed, func(key string) bool { return p.Versions[key] != 0 })
	allInBackup := len(onlyInCluster) == 0 && !overwritesValue
	if err := r.File.CheckTarget(p.Agent, allInBackup); err != nil && !r.OtherCluster {
		return p, fmt.Errorf("%w; to restore it here, add -other-cluster", err)
	}

	if p.Tokens, err = r.planTokens(ctx, cl, p.Agent); err != nil {
		return p, err
	}
	// -found is for a lost cluster, so it must not change a cluster that is running.
	if r.Found && !isNew(p.Agent) && p.Count() > 0 {
		return p, ErrClusterRuns
	}
	// A lost cluster gets its entries with the versions of the backup.
	p.KeepsVersions = r.Rebuilds(p.Agent)

	// Find the handlers that the changes would run.
	if len(p.Changed) == 0 {
		return p, nil
	}
	readers, err := cl.KVReaders(ctx, api.KVReadersRequest{})
	p.Handlers = handlerRows(readers.Readers, p.Changed)
	p.Unknown = readers.Unknown
	return p, err
}

// selectEntries returns the entries to import, and table rows for what the cluster keeps although
// the backup lacks it. Such keys are deleted with -delete. Such protections always stay.
func (r *Request) selectEntries(present, onlyInCluster []api.Entry) (entries []api.Entry, kept []Row) {
	entries = r.Selection.Of(r.File.Entries)
	for _, e := range r.Selection.Of(onlyInCluster) {
		if r.Delete {
			entries = append(entries, api.Entry{Key: e.Key, Deleted: true})
		} else {
			kept = append(kept, Row{"kept", e.Key, "not in the backup"})
		}
	}
	for _, key := range r.File.Unprotected(r.Selection.Of(present)) {
		kept = append(kept, Row{"kept", key, "its protection, which is not in the backup"})
	}
	return entries, kept
}

// isNew reports whether the store of an agent has nothing but what an interrupted restore has left.
func isNew(agent api.BackupResponse) bool { return agent.Blank || agent.Waiting }

// isForeign reports whether the operator restores into another cluster than that of the backup.
func (r *Request) isForeign(agent api.BackupResponse) bool {
	return r.OtherCluster && !slices.Contains(agent.Stores, r.File.Store)
}

// Rebuilds reports whether the restore creates the cluster of the backup anew.
func (r *Request) Rebuilds(agent api.BackupResponse) bool { return isNew(agent) && !r.isForeign(agent) }

// ErrClusterRuns ends a rebuild if the cluster still exists. A cluster contacts the addresses of
// its former members, so it can reach a new agent before the restore.
var ErrClusterRuns = errors.New("the cluster is not lost: this agent is its member, and has entries that differ from the backup; " +
	"to replace them, run '" + suggest.Command("gossip restore") + "' without -found")

// ErrPartialFounding refuses to found a cluster with a selection of keys.
var ErrPartialFounding = errors.New("a cluster can only be bootstrapped from the whole backup; remove -key and -key-prefix")

// checkFounding returns an error unless the options allow a restore on an agent that waits.
func (r *Request) checkFounding() error {
	switch {
	case !r.Found && !r.Check:
		return errors.New("the agent has reached no member with the entries of its cluster; " +
			"if all hosts were lost, add -found; otherwise see '" +
			suggest.Command("gossip doctor") + "'")
	case !r.Selection.All():
		return ErrPartialFounding
	}
	return nil
}
