package restore

import (
	"context"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/x/suggest"
)

// This file decides which tokens a restore brings. Another cluster gets them only on request, and
// never the gossip keys. agent/cmd/gossip/testdata/backup_restore.txtar tests both.

// TokenPlan is what a restore does with tokens.
type TokenPlan struct {
	Records  []string // to import
	Changes  int
	Rows     []Row
	Warnings []string
}

// whyNotImported explains the results of an import for which nothing is written.
var whyNotImported = map[string]string{
	api.TokenStaysRevoked: "it was revoked after the backup",
	api.TokenNameTaken:    "another token has its name, and stays",
}

// planTokens compares the tokens of the backup (r.File) with the present tokens. There are two kinds:
// cluster tokens are in the store, and file tokens are in the agent's tokens_file.
//
// The store remembers revocations, but a tokens_file does not. So a file token that only the backup
// has may have been revoked. Such a token is restored only with -file-tokens, or into a new cluster
// whose agent has no tokens_file. It then becomes a cluster token.
func (r *Request) planTokens(ctx context.Context, cl *client.Client, agent api.BackupResponse) (p TokenPlan, err error) {
	if !r.Selection.Has(kv.TokenPrefix) {
		return p, nil
	}

	// If a backup is restored into another cluster, as for a test, its tokens would give the clients
	// of production access there. So the user must ask for them, by a selection or by -file-tokens.
	tokensRequested := !r.Selection.All() || r.FileTokens
	if r.isForeign(agent) && !tokensRequested {
		const detail = "it is of another cluster; -key-prefix " + kv.TokenPrefix + " restores the tokens"
		for _, name := range access.RecordNames(slices.Concat(r.File.Tokens, r.File.FileTokens)) {
			p.Rows = append(p.Rows, Row{"skipped", name, detail})
		}
		return p, nil
	}

	// Choose the records to import.
	present, err := cl.TokenExport(ctx, api.TokenExportRequest{Stale: agent.Waiting})
	if err != nil {
		return p, err
	}
	missingFileTokens := without(r.File.FileTokens, agent.FileTokens, present)
	p.Records = r.File.Tokens
	newWithoutFile := isNew(agent) && agent.TokensFile == ""
	if r.FileTokens || newWithoutFile {
		p.Records = slices.Concat(p.Records, missingFileTokens)
	}

	// Ask the agent what their import would change.
	resp, err := cl.TokenImport(ctx, api.TokenImportRequest{Records: p.Records, DryRun: true})
	if err != nil {
		return p, err
	}
	fromFile := access.RecordNames(without(p.Records, r.File.Tokens))
	added := p.addChanges(resp.Changes, fromFile)

	// List the tokens that the restore leaves alone.
	skipped := without(missingFileTokens, p.Records)
	for _, name := range access.RecordNames(skipped) {
		const detail = "the tokens_file of this agent lacks it, so it may be revoked; see -file-tokens"
		p.Rows = append(p.Rows, Row{"skipped", name, detail})
	}
	onlyInCluster := without(present, r.File.Tokens, r.File.FileTokens)
	for _, name := range access.RecordNames(onlyInCluster) {
		p.Rows = append(p.Rows, Row{"kept", name, "not in the backup"})
	}

	if added {
		p.Warnings = append(p.Warnings, "this store has no record that the added tokens were revoked; if you have revoked one since "+
			r.File.Date()+", run '"+suggest.Command("gossip token rm")+"' again")
	}
	if added && !agent.ClusterTokens {
		p.Warnings = append(p.Warnings, "this agent accepts the added tokens only with the setting cluster_tokens = true")
	}
	return p, nil
}

// addChanges lists and counts the changes of an import, and reports whether any token is added.
// fromFile names the file tokens that would become cluster tokens.
func (p *TokenPlan) addChanges(changes []api.TokenChange, fromFile []string) (added bool) {
	for _, c := range changes {
		detail, notImported := whyNotImported[c.Change]
		if !notImported {
			p.Changes++
		}
		if c.Change == api.TokenAdded {
			added = true
			if slices.Contains(fromFile, c.Name) {
				detail = "from tokens_file; as a token of the cluster, it is valid on all hosts"
			}
		}
		p.Rows = append(p.Rows, Row{c.Change, c.Name, detail})
	}
	return added
}

// without returns the lines that none of the other lists has.
func without(lines []string, others ...[]string) []string {
	known := map[string]bool{}
	for _, line := range slices.Concat(others...) {
		known[line] = true
	}
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return known[line] })
}
