package api

import "time"

// Commands for backups. All need the level operate without a scope.
const (
	CommandBackup    = "x-gossip-backup"     // read what a backup has besides entries and tokens
	CommandKVReaders = "x-gossip-kv-readers" // list the entry handlers and templates of all members
	CommandKVRestore = "x-gossip-kv-restore" // add the entries of a backup with their versions
)

// BackupRequest asks for the identity and the secrets of the cluster. The agent answers even if it is
// not ready.
type BackupRequest struct {
	// Saved waits for the disk, and fails unless it has the present entries.
	Saved bool
}

// BackupResponse has secrets.
type BackupResponse struct {
	Node    string
	Cluster string
	Stores  []string // the IDs of the store; several after a merge
	Keys    [][]byte // the primary one first; none without encryption
	// ClusterTokens means that the agent accepts the tokens of its cluster.
	ClusterTokens bool
	// TokensFile is the path of the agent's tokens_file, or "". FileTokens has its lines, in the form of
	// TokenExportResponse.Records. TokensFileError is why it cannot be read, or "".
	TokensFile      string
	FileTokens      []string
	TokensFileError string
	// Blank means that no operator has written or deleted anything in the store.
	Blank bool
	// Waiting means that the agent is invited, and its store has never been complete.
	Waiting bool
	// Volatile means that the agent has no data directory.
	Volatile bool
	// KeepsVersions is always true: the agent has CommandKVRestore.
	KeepsVersions bool
}

// KVRestoreRequest adds entries as if a member had sent them, so a newer version of a key stays.
type KVRestoreRequest struct {
	// Entries need Key, Value, Flags, Version, Created, Previous and Writer. Protections and tokens are
	// entries with their own keys. An entry without a version gets that of Complete.
	Entries []Entry
	// Deletions are the tombstones of deleted keys. They need the same fields, and a version.
	Deletions []Entry `codec:",omitempty"`
	// Complete is the time up to which the backup has all changes of its cluster; zero if unknown.
	Complete time.Time
}

// KVRestoreResponse is the result of a KVRestoreRequest.
type KVRestoreResponse struct {
	// Newer has the keys that keep another value or a deletion, because that is newer.
	Newer []string
}

// KVReadersRequest asks all live members what acts on changes of their entries.
type KVReadersRequest struct{}

// KVReadersResponse is the result of a KVReadersRequest.
type KVReadersResponse struct {
	Readers []KVReader // sorted by member
	// Unknown names the members that are down, or do not answer.
	Unknown []string
}

// KVReader is an entry handler, or the templates of a gossip-lbsync.
type KVReader struct {
	Member   string
	Command  string   // "" for templates
	Prefixes []string // of the keys that it reads
}
