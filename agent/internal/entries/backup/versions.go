package backup

import (
	"fmt"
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
	set := func(e api.Entry) {
		f.Versions[e.Key] = fmt.Sprintf("%d %d %d %s", e.Version, e.Created, e.Previous, e.Writer)
	}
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

// Stored converts entries and lines of tokens from f into the entries that the store had, with
// their versions, for api.KVRestoreRequest. Each protection and each token becomes an entry of its
// own. Deletions are left out.
func (f *File) Stored(entries []api.Entry, tokens []string) (stored []api.Entry, _ error) {
	add := func(key string, value []byte, flags uint64) {
		e := api.Entry{Key: key, Value: value, Flags: flags}
		// The fields are "VERSION CREATED PREVIOUS WRITER".
		if fields := strings.SplitN(f.Versions[key], " ", 4); len(fields) == 4 {
			if _, err := fmt.Sscan(f.Versions[key], &e.Version, &e.Created, &e.Previous); err != nil {
				e.Version = 0 // as if the file had none
			}
			e.Writer = fields[3]
		}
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
