package backup

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// SetVersions fills f.Versions, so that a restore can give each entry its original version. The store
// keeps each access token and each protection of a key as an entry, too; reserved has those entries.
func (f *File) SetVersions(reserved []api.Entry) {
	f.Versions = map[string]string{}
	set := func(e api.Entry) { f.Versions[e.Key] = formatVersions(e) }
	for _, e := range f.Entries {
		if !e.Deleted {
			set(e)
		}
	}

	// The value of a token's entry is its line in f.Tokens. If the backup lacks that line, the token
	// may have been replaced meanwhile, and the version would be that of another token.
	lines := map[string]bool{}
	for _, line := range f.Tokens {
		lines[line] = true
	}
	for _, e := range reserved {
		isProtection := len(e.Value) == 0
		if isProtection || lines[string(e.Value)] {
			set(e)
		}
	}
}

func formatVersions(e api.Entry) string {
	return fmt.Sprintf("%d %d %d %s", e.Version, e.Created, e.Previous, e.Writer)
}

// parseVersions returns an entry with the fields of formatVersions. If the text is missing or invalid,
// the entry has no version.
func parseVersions(key, text string) api.Entry {
	e := api.Entry{Key: key}
	fields := strings.SplitN(text, " ", 4)
	if _, err := fmt.Sscan(text, &e.Version, &e.Created, &e.Previous); err != nil || len(fields) < 4 {
		return api.Entry{Key: key}
	}
	e.Writer = fields[3]
	return e
}

// SetDeletions fills f.Deleted. Call it after SetVersions: a key that was deleted after its value was
// read stays in the backup.
func (f *File) SetDeletions(tombstones []api.Entry) {
	f.Deleted = map[string]string{}
	for _, e := range tombstones {
		if f.Versions[e.Key] == "" {
			f.Deleted[e.Key] = formatVersions(e)
		}
	}
}

// Deletions returns the tombstones for api.KVRestoreRequest, sorted by key.
func (f *File) Deletions() (tombstones []api.Entry) {
	for _, key := range slices.Sorted(maps.Keys(f.Deleted)) {
		tombstones = append(tombstones, parseVersions(key, f.Deleted[key]))
	}
	return tombstones
}

// Stored converts entries and lines of tokens from f into the entries that the store had, with
// their versions, for api.KVRestoreRequest. Each protection and each token becomes an entry of its
// own. Deletions are left out.
func (f *File) Stored(entries []api.Entry, tokens []string) (stored []api.Entry, _ error) {
	add := func(key string, value []byte, flags uint64) {
		e := parseVersions(key, f.Versions[key])
		e.Value = value
		e.Flags = flags
		stored = append(stored, e)
	}

	for _, e := range entries {
		if !e.Deleted {
			add(e.Key, e.Value, e.Flags)
		}
		if e.Protected {
			add(kv.ProtectPrefix+e.Key, nil, 0)
		}
	}

	records, _, err := access.ReadRecords(nil).Import(tokens)
	for _, r := range records {
		add(kv.TokenPrefix+r.Key, []byte(r.Value), 0)
	}
	return stored, err
}

// Complete returns the time up to which f has all changes of its cluster, or zero if that is unknown.
func (f *File) Complete() time.Time {
	if f.Stale {
		return time.Time{}
	}
	return f.Time
}
