package backend

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/suggest"
)

// clusterTokens caches the tokens of the cluster, so that a request need not parse their entries.
// access/tokens_cluster.go describes the format of these.
type clusterTokens struct {
	present atomic.Pointer[access.ClusterTokens]
	size    atomic.Int64           // of the entries, in bytes
	changed atomic.Pointer[func()] // set by OnTokens
	catchUp func()                 // returns when the cache has all changes of the store
	writing sync.Mutex             // from reading the tokens until a change is stored
}

// tokensLimit is the size of the entries above which no token is added. They share their budget with
// services, and revocations stay forever.
const tokensLimit = 16 << 20

// FollowTokens reads the tokens of the cluster from now on. Call it before the cluster listens.
func (b *Backend) FollowTokens() {
	t := &b.tokens
	records := map[string]string{}
	t.catchUp = b.cfg.Entries.Follow(kv.TokenPrefix, func(changes []*kv.Entry, all bool) {
		if all { // changes is the complete list
			clear(records)
		}
		for _, e := range changes {
			key := strings.TrimPrefix(e.Key, kv.TokenPrefix)
			if e.Deleted {
				delete(records, key)
			} else {
				records[key] = string(e.Value)
			}
		}

		size := 0
		for key, value := range records {
			size += kv.Size(key, nil) + len(value)
		}
		t.size.Store(int64(size))
		t.present.Store(access.ReadRecords(records))
		if changed := t.changed.Load(); changed != nil {
			(*changed)()
		}
	})
}

// latest returns the tokens with all changes that the store has.
func (t *clusterTokens) latest() *access.ClusterTokens {
	t.catchUp()
	return t.present.Load()
}

// OnTokens sets the function that is called after each change of the cluster's tokens. The agent
// confirms a revocation only after it has returned.
func (b *Backend) OnTokens(changed func()) { b.tokens.changed.Store(&changed) }

// Tokens returns the tokens of the cluster for access.Config.Cluster, and why some may be missing.
// It returns none from a store that was only read from disk, which may lack revocations, or from
// one in a conflict, which may be of another cluster. An isolated agent keeps its tokens, or
// monitoring would fail when it is needed most.
func (b *Backend) Tokens() (_ *access.ClusterTokens, incomplete error) {
	if err := b.cfg.Entries.Usable(); err != nil {
		return nil, err
	}
	incomplete = b.cfg.Entries.Complete() // before reading, because entries arrive in the meantime
	return b.tokens.present.Load(), incomplete
}

// fileTokens returns the tokens in tokens_file.
func (b *Backend) fileTokens() ([]access.Token, error) {
	if path := b.credentials.Load().Tokens; path != "" {
		return access.ReadFile(path)
	}
	return nil, nil
}

func (b *Backend) hasFileToken(name string) bool {
	tokens, _ := b.fileTokens() // doctor reports the error
	return slices.ContainsFunc(tokens, func(t access.Token) bool { return t.Name == name })
}

// TokenList lists the tokens of the cluster, and those in the file of this agent.
func (s Session) TokenList(context.Context, api.TokenListRequest) (resp api.TokenListResponse, _ error) {
	if err := s.allow(access.See, access.Tokens, ""); err != nil {
		return resp, err
	}
	if err := s.b.cfg.Entries.Usable(); err != nil {
		return resp, err
	}

	if err := s.b.cfg.Entries.Complete(); err != nil {
		resp.Warnings = append(resp.Warnings, "this agent may lack changes of the cluster's tokens: "+err.Error())
	}
	file, err := s.b.fileTokens()
	if err != nil {
		resp.Warnings = append(resp.Warnings, err.Error())
	}

	resp.Cluster = access.Describe(s.b.tokens.latest().List())
	resp.File = access.Describe(file)
	for i, t := range resp.Cluster {
		// Only a revocation replaces the entry of a token, so its version is that of the creation.
		if e := s.b.cfg.Entries.Get(kv.TokenPrefix + t.Name); e != nil {
			resp.Cluster[i].Created = e.Version.Time().Truncate(time.Second)
			resp.Cluster[i].CreatedBy = e.Writer
		}
	}

	if len(resp.Cluster) > 0 && !s.b.credentials.Load().ClusterTokens {
		resp.Warnings = append(resp.Warnings, ignoredTokensWarning([]string{s.b.cfg.Self}))
	}
	return resp, nil
}

// TokenNew creates a token of the cluster.
func (s Session) TokenNew(ctx context.Context, req api.Token) (resp api.TokenResponse, err error) {
	if err := s.allow(access.Change, access.Tokens, ""); err != nil {
		return resp, err
	}
	hash, secret, err := s.b.createToken(req)
	if err := s.logChange("token-new", err, req.Name); err != nil {
		return resp, err
	}
	resp = s.b.confirmToken(ctx, req.Name, hash, access.Valid)
	if s.b.tokens.latest().State(hash) != access.Valid {
		return api.TokenResponse{}, fmt.Errorf(
			"another command has changed the token %q at the same time; see '%s'",
			req.Name, suggest.Command("gossip token ls"))
	}
	resp.Secret = secret
	return resp, nil
}

// createToken validates a request, and writes the new token into the store of this agent.
func (b *Backend) createToken(req api.Token) (hash, secret string, err error) {
	token, err := access.Described(req)
	switch {
	case err != nil || token.Level == access.None:
		return "", "", fmt.Errorf("the level is %q, but must be read, write or operate", req.Level)
	case token.Expired(time.Now()):
		return "", "", errors.New("by the clock of the agent, the token has expired already")
	}
	if err := b.cfg.Entries.Complete(); err != nil {
		return "", "", fmt.Errorf("cannot tell whether the token exists already: %w", err)
	}

	b.tokens.writing.Lock()
	defer b.tokens.writing.Unlock()
	record, hash, secret, err := b.tokens.latest().Create(token)
	if err != nil {
		return "", "", err
	}
	if b.tokens.size.Load() > tokensLimit {
		return "", "", fmt.Errorf("tokens and their revocations have used up their %d MiB; "+
			"use a tokens_file for further tokens", tokensLimit>>20)
	}
	return hash, secret, b.writeTokens(record)
}

// writeTokens stores records, all or none. Neither a freeze nor kv_limit applies.
func (b *Backend) writeTokens(records ...access.Record) error {
	writes := make([]kv.Write, len(records))
	for i, r := range records {
		writes[i] = kv.Write{Key: kv.TokenPrefix + r.Key, Value: []byte(r.Value)}
	}
	defer b.tokens.catchUp()
	return b.cfg.Entries.WriteReserved(writes...)
}

// TokenRemove revokes a token of the cluster.
func (s Session) TokenRemove(ctx context.Context, req api.TokenRemoveRequest) (resp api.TokenResponse, err error) {
	if err := s.allow(access.Change, access.Tokens, ""); err != nil {
		return resp, err
	}
	hash, err := s.b.revokeToken(req.Name)
	if err := s.logChange("token-remove", err, req.Name); err != nil {
		return resp, err
	}
	resp = s.b.confirmToken(ctx, req.Name, hash, access.Revoked)
	if now := s.b.tokens.latest(); now.State(now.Last(req.Name)) == access.Valid {
		resp.Incomplete = "another token with this name was created at the same time, and is valid"
	}
	return resp, nil
}

// revokeToken revokes the last token with a name in the store of this agent, and returns its hash.
// It is no error if the token is already revoked.
func (b *Backend) revokeToken(name string) (hash string, err error) {
	if err := b.cfg.Entries.Usable(); err != nil { // the name may have a newer token
		return "", err
	}

	b.tokens.writing.Lock()
	defer b.tokens.writing.Unlock()
	errIncomplete := b.cfg.Entries.Complete()
	tokens := b.tokens.latest()
	hash = tokens.Last(name)
	switch {
	case hash == "" && errIncomplete != nil:
		return "", fmt.Errorf("cannot tell whether the token exists: %w", errIncomplete)
	case hash == "" && b.hasFileToken(name):
		return "", fmt.Errorf("the token %q is not in the cluster, but in a file; add -tokens-file %s, and repeat that on each host",
			name, b.credentials.Load().Tokens)
	case hash == "":
		return "", fmt.Errorf("there is no token %q in the cluster; see '%s'",
			name, suggest.Command("gossip token ls"))
	case tokens.State(hash) == access.Revoked:
		return hash, nil
	}

	records := access.Revocation(name, hash)
	err = b.writeTokens(records...)
	if errors.Is(err, kv.ErrReservedFull) {
		// The first record is enough, and fits, because it replaces the token by a shorter value.
		err = b.writeTokens(records[0])
	}
	return hash, err
}

// TokenExport returns the tokens and revocations of the cluster.
func (s Session) TokenExport(_ context.Context, req api.TokenExportRequest) (resp api.TokenExportResponse, err error) {
	if err := s.allow(access.See, access.Tokens, ""); err != nil {
		return resp, err
	}
	if err := s.b.cfg.Entries.Complete(); err != nil && !req.Stale {
		return resp, err
	}
	resp.Records, err = s.b.tokens.latest().Export()
	return resp, err
}

// TokenImport adds the tokens and revocations of an export.
func (s Session) TokenImport(ctx context.Context, req api.TokenImportRequest) (resp api.TokenImportResponse, err error) {
	if err := s.allow(access.Change, access.Tokens, ""); err != nil {
		return resp, err
	}

	// Refuse the import if this agent may lack entries. The exception is an invited agent that has
	// never had a complete store (Unfounded), as during a restore. There, the store accepts or refuses
	// the write.
	if err := s.b.cfg.Entries.Complete(); err != nil && !s.b.cfg.Entries.Unfounded() {
		return resp, err
	}

	s.b.tokens.writing.Lock()
	defer s.b.tokens.writing.Unlock()
	records, changes, err := s.b.tokens.latest().Import(req.Records)
	resp.Changes = append([]api.TokenChange{}, changes...)
	if err != nil || req.DryRun || len(records) == 0 {
		return resp, err
	}

	err = s.b.writeTokens(records...)
	if err == nil {
		err = s.b.cfg.Entries.AwaitSaved(ctx)
	}

	var names []string
	for _, c := range changes {
		if c.Change == api.TokenAdded || c.Change == api.TokenRevoked {
			names = append(names, c.Name)
		}
	}
	return resp, s.logChange("token-import", err, names...)
}

// tokenAnswer is the answer to peer.KindToken.
type tokenAnswer struct {
	Accepts bool         `json:"accepts"` // it has cluster_tokens
	Ready   bool         `json:"ready"`   // otherwise it refuses all tokens of the cluster
	State   access.State `json:"state"`
	InFile  bool         `json:"in_file"` // its tokens_file has the name, too
	Unsaved bool         `json:"unsaved"` // a restart could bring back the former state
}

func (b *Backend) tokenAnswer(name, hash string) tokenAnswer {
	return tokenAnswer{
		Accepts: b.credentials.Load().ClusterTokens,
		Ready:   b.cfg.Entries.Usable() == nil,
		State:   b.tokens.latest().State(hash),
		InFile:  b.hasFileToken(name),
	}
}

func (b *Backend) answerToken(_ string, body []byte, _ int) ([]byte, error) {
	name, hash, _ := strings.Cut(string(body), " ")
	answer := b.tokenAnswer(name, hash) // first, so that the save includes it
	ctx, cancel := context.WithTimeout(context.Background(), tokenSaveWait)
	defer cancel()
	answer.Unsaved = b.cfg.Entries.AwaitSaved(ctx) != nil
	return json.Marshal(answer)
}

// tokenSaveWait is how long an answer waits for the disk. The member is asked again.
const tokenSaveWait = 100 * time.Millisecond

// tokenWait is how long the members may take to confirm a change of a token.
const tokenWait = 3 * time.Second

// tokenHolder is a member that is asked about a token.
type tokenHolder struct {
	name     string
	asked    int // number of requests so far
	answered bool
	tokenAnswer
}

// confirms reports whether a member treats the token as its state requires, or ignores all such tokens.
func (m *tokenHolder) confirms(want access.State) bool {
	switch {
	case !m.answered:
		return false
	case !m.Accepts:
		return true
	case m.State != want || m.Unsaved:
		return false
	}

	// A member that is not ready refuses all tokens, which is right only for a revocation.
	return m.Ready || want == access.Revoked
}

// askToken asks one member about a token, and stores the answer in m. It reports whether the member
// need not be asked again.
func (b *Backend) askToken(ctx context.Context, m *tokenHolder, name, hash string, want access.State) bool {
	if m.name == b.cfg.Self {
		m.answered = true
		m.tokenAnswer = b.tokenAnswer(name, hash)
		return true
	}

	opts := peer.Options{Tries: 1, Wait: answerWait}
	reply, err := b.cfg.Cluster.Call(ctx, m.name, peer.KindToken, []byte(name+" "+hash), opts)
	if err == nil {
		m.answered = json.Unmarshal(reply.Body, &m.tokenAnswer) == nil
	} else {
		m.answered = peer.Unsupported(err) // such a member accepts no tokens of the cluster
	}
	m.asked++

	// If the member still lacks the change at the fourth request, after about 70 ms, its push was
	// probably lost. A comparison of the stores repairs that.
	const repairAfter = 4
	lacksChange := m.answered && m.Accepts && m.State != want
	if m.asked == repairAfter && lacksChange {
		b.cfg.Entries.Differs(m.name)
	}
	return m.confirms(want)
}

// confirmToken waits until a token has the state want on all live members, and that is saved. In
// the response, Incomplete says why this was not reached, and Warnings has the lesser problems.
func (b *Backend) confirmToken(ctx context.Context, name, hash string, want access.State) (resp api.TokenResponse) {
	var members []*tokenHolder
	var failed []string
	for _, m := range b.cfg.View.Load().Members {
		if m.Status == view.StatusFailed {
			failed = append(failed, m.Name)
		} else if m.Status != view.StatusLeft {
			members = append(members, &tokenHolder{name: m.Name})
		}
	}

	survey := peer.Survey{Timeout: tokenWait, Again: backOff}
	peer.AskAll(ctx, members, survey, func(ctx context.Context, _ int, m *tokenHolder) bool {
		return b.askToken(ctx, m, name, hash, want)
	})

	// Sort the members: behind have not confirmed the change, ignoring do not have the setting
	// cluster_tokens, and inFile have a token with the same name in their tokens_file.
	var behind, ignoring, inFile []string
	for _, m := range members {
		if !m.confirms(want) {
			behind = append(behind, m.name)
		} else if !m.Accepts {
			ignoring = append(ignoring, m.name)
		}
		if m.InFile {
			inFile = append(inFile, m.name)
		}
	}

	var faults []string
	if len(behind) > 0 {
		faults = append(faults, "these live members have not confirmed it: "+phrase.Some(behind))
	}
	errIncomplete := b.cfg.Entries.Complete()
	errUnsaved := b.cfg.Entries.AwaitSaved(ctx)
	if err := cmp.Or(errIncomplete, errUnsaved); err != nil {
		faults = append(faults, err.Error())
	}

	// Members that ignore the tokens of the cluster matter only for a new token. If all do, the
	// token is useless.
	if want != access.Revoked && len(ignoring) > 0 {
		if len(ignoring) == len(members) {
			faults = append(faults, ignoredTokensWarning(ignoring))
		} else {
			resp.Warnings = append(resp.Warnings, ignoredTokensWarning(ignoring))
		}
	}

	if len(failed) > 0 {
		resp.Warnings = append(resp.Warnings,
			"these members have failed; if they still run, the change applies there only when they return: "+phrase.Some(failed))
	}
	if len(inFile) > 0 {
		resp.Warnings = append(resp.Warnings, fmt.Sprintf(
			"a token with the name %q is also in the tokens_file of %s; remove it there with -tokens-file",
			name, phrase.Some(inFile)))
	}
	resp.Incomplete = strings.Join(faults, "; ")
	return resp
}

func ignoredTokensWarning(members []string) string {
	return "these members do not accept tokens of the cluster: " + phrase.Some(members) +
		"; set cluster_tokens = true there, and reload them"
}
