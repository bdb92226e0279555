package api

import "time"

// Commands for the tokens of the cluster. All need the level operate without a scope.
const (
	CommandTokenList   = "x-gossip-token-list"   // the tokens of the cluster, and those in the file of the agent
	CommandTokenNew    = "x-gossip-token-new"    // create a token
	CommandTokenRemove = "x-gossip-token-remove" // revoke a token forever
	CommandTokenExport = "x-gossip-token-export" // read all tokens and revocations, for a backup
	CommandTokenImport = "x-gossip-token-import" // add those of a backup
)

// ErrTokenUnchecked refuses a token while the agent may lack tokens or revocations of its cluster.
const ErrTokenUnchecked ProtocolError = "the agent is not ready, and cannot check this token yet; " +
	"try again, or run 'sudo gossip doctor' on its host"

// Token describes a token, without its secret.
type Token struct {
	Name    string      `json:"name"`
	Level   string      `json:"level"`            // read, write or operate; none if it has a limit that the agent does not know
	Scope   *TokenScope `json:"scope,omitempty"`  // nil: all names
	Expires time.Time   `json:"expires,omitzero"` // zero: never
	// Created and CreatedBy say when a token was added to the cluster, and through which member. They
	// are empty for the tokens of a file, and in a request.
	Created   time.Time `json:"created,omitzero"`
	CreatedBy string    `json:"created_by,omitempty"`
}

// TokenScope has the names that a token is limited to; see 'gossip token new'.
type TokenScope struct {
	Keys        []string `json:"keys,omitempty"`
	KeyPrefixes []string `json:"key_prefixes,omitempty"`
	Services    []string `json:"services,omitempty"`
	Events      []string `json:"events,omitempty"`
}

// TokenListRequest lists tokens.
type TokenListRequest struct{}

// TokenListResponse has the tokens of the cluster by name, and those of the agent's tokens_file.
type TokenListResponse struct {
	Cluster  []Token  `json:"cluster"`
	File     []Token  `json:"file"`
	Warnings []string `json:"warnings,omitempty"`
}

// TokenRemoveRequest revokes a token. For one that is revoked already, it asks the members again.
type TokenRemoveRequest struct {
	Name string `json:"name"`
}

// TokenResponse is the result of a change that the agent has stored.
type TokenResponse struct {
	// Secret is the new token. No agent stores it.
	Secret string `json:"secret,omitempty"`
	// Incomplete says why the change may not apply on all live members; "" if it does.
	Incomplete string `json:"incomplete,omitempty"`
	// Warnings name the failed members, and those that do not accept tokens of the cluster.
	Warnings []string `json:"warnings,omitempty"`
}

// TokenExportRequest reads the tokens of the cluster. It fails if the agent may lack some.
type TokenExportRequest struct {
	Stale bool `json:"stale,omitempty"` // as in KVListRequest
}

// TokenExportResponse has one line of text for each token and each revocation. The lines have hashes,
// and no secrets. Keep them as they are, and in their order.
type TokenExportResponse struct {
	Records []string `json:"records"`
}

// TokenImportRequest adds the Records of an export. It never replaces a token, and never brings
// back one that was revoked.
type TokenImportRequest struct {
	Records []string `json:"records"`
	DryRun  bool     `json:"dry_run,omitempty"` // only return the changes
}

// TokenImportResponse leaves out the tokens that are equal already.
type TokenImportResponse struct {
	Changes []TokenChange `json:"changes"`
}

// TokenChange is what an import does with a token.
type TokenChange struct {
	Name   string `json:"name"`
	Change string `json:"change"`
}

// The values of TokenChange.Change. The last two change nothing.
const (
	TokenAdded        = "added"
	TokenRevoked      = "revoked"       // the export has the revocation of a token that was valid
	TokenStaysRevoked = "stays revoked" // it was revoked after the export
	TokenNameTaken    = "name taken"    // another token has its name now, and stays
)
