package api

// Commands for backups. Both need the level operate without a scope.
const (
	CommandBackup    = "x-gossip-backup"     // read what a backup has besides entries and tokens
	CommandKVReaders = "x-gossip-kv-readers" // list the entry handlers and templates of all members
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
}

// KVReadersRequest asks all live members what acts on changes of their entries.
type KVReadersRequest struct{}

// KVReadersResponse is the result of a KVReadersRequest.
type KVReadersResponse struct {
	Readers []KVReader // sorted by member
	// Unknown names the members that are down, do not answer, or run an earlier release.
	Unknown []string
}

// KVReader is an entry handler, or the templates of a gossip-lbsync.
type KVReader struct {
	Member   string
	Command  string   // "" for templates
	Prefixes []string // of the keys that it reads
}
