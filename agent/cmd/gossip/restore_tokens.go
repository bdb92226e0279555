package main

import (
	"context"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// tokenPlan is what a restore does with tokens.
type tokenPlan struct {
	records  []string // to import
	changes  int
	rows     [][]string
	warnings []string
}

// tokenDetails explains the changes that write nothing.
var tokenDetails = map[string]string{
	api.TokenStaysRevoked: "it was revoked after the backup",
	api.TokenNameTaken:    "another token has its name, and stays",
}

// planTokens compares the tokens. The cluster remembers its revocations, but a tokens_file does not. So
// a token that is missing there returns only into a new cluster without such a file, or on request.
func (r *restore) planTokens(ctx context.Context, cl *client.Client, agent api.BackupResponse) (p tokenPlan, err error) {
	if !r.selection.Has(kv.TokenPrefix) {
		return p, nil
	}
	if r.isForeign(agent) && r.selection.All() && !r.fileTokens { // the clients of production would get access
		for _, name := range access.RecordNames(slices.Concat(r.file.Tokens, r.file.FileTokens)) {
			p.rows = append(p.rows, []string{"skipped", clean(name), "it is of another cluster; -key-prefix " + kv.TokenPrefix + " restores the tokens"})
		}
		return p, nil
	}
	present, err := cl.TokenExport(ctx, api.TokenExportRequest{Stale: agent.Waiting})
	if err != nil {
		return p, err
	}
	missing := without(r.file.FileTokens, agent.FileTokens, present)
	p.records = r.file.Tokens
	if r.fileTokens || isNew(agent) && agent.TokensFile == "" {
		p.records = slices.Concat(p.records, missing)
	}
	resp, err := cl.TokenImport(ctx, api.TokenImportRequest{Records: p.records, DryRun: true})
	if err != nil {
		return p, err
	}
	converted := access.RecordNames(without(p.records, r.file.Tokens))
	added := false
	for _, c := range resp.Changes {
		detail, unchanged := tokenDetails[c.Change]
		if c.Change == api.TokenAdded && slices.Contains(converted, c.Name) {
			detail = "from tokens_file; as a token of the cluster, it is valid on all hosts"
		}
		p.rows = append(p.rows, []string{c.Change, clean(c.Name), detail})
		added = added || c.Change == api.TokenAdded
		if !unchanged {
			p.changes++
		}
	}
	for _, name := range access.RecordNames(without(missing, p.records)) {
		p.rows = append(p.rows, []string{"skipped", clean(name), "the tokens_file of this agent lacks it, so it may be revoked; see -file-tokens"})
	}
	for _, name := range access.RecordNames(without(present, r.file.Tokens, r.file.FileTokens)) {
		p.rows = append(p.rows, []string{"kept", clean(name), "not in the backup"})
	}
	if added {
		p.warnings = append(p.warnings, "this store knows no revocation of the added tokens; if you have revoked one since "+
			r.file.Date()+", run 'gossip token rm' again")
	}
	if added && !agent.ClusterTokens {
		p.warnings = append(p.warnings, "this agent accepts the added tokens only with the setting cluster_tokens = true")
	}
	return p, nil
}

// without returns the lines that none of the other lists has.
func without(lines []string, others ...[]string) []string {
	known := map[string]bool{}
	for _, line := range slices.Concat(others...) {
		known[line] = true
	}
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return known[line] })
}
