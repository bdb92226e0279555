package storecmd

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/suggest"
)

// This file chooses the earlier value of a key for 'kv diff' and 'kv rollback'.

// keyHistory is what an agent knows of a key.
type keyHistory struct {
	key      string
	present  api.Entry   // without a version if the key does not exist
	versions []api.Entry // newest first; only the first one can be a deletion
}

func readHistory(ctx context.Context, cl *client.Client, key string) (h keyHistory, err error) {
	h.key = key
	if h.present, _, err = cl.KVGetStable(ctx, key); err != nil {
		return h, err
	}
	h.versions, err = cl.KVHistory(ctx, key)
	return h, err
}

// hasPresentValue reports whether the key exists, and has the value of e.
func (h keyHistory) hasPresentValue(e api.Entry) bool {
	return h.present.Version != 0 && sameValue(e, h.present)
}

func sameValue(a, b api.Entry) bool { return a.Flags == b.Flags && bytes.Equal(a.Value, b.Value) }

// earlier returns the entry with a version. If version is 0, it returns the newest entry with another
// value than the present one.
func (h keyHistory) earlier(version uint64) (api.Entry, error) {
	differing := slices.DeleteFunc(slices.Clone(h.versions), func(e api.Entry) bool {
		return e.Deleted || h.hasPresentValue(e)
	})

	if version != 0 {
		// Two concurrent writes can have the same version number. Search the differing values
		// first, to find the write that has lost the conflict, and not the present value.
		return findVersion(append(differing, h.versions...), h.key, version)
	}
	if len(differing) > 0 && !missesVersion(h.versions, differing[0]) {
		return differing[0], nil
	}

	// Explain why the previous value is not known.
	var err error
	switch {
	case len(differing) > 0:
		err = fmt.Errorf("this agent has missed a version of %q after %s; try another member, or choose one with -version",
			h.key, versionText(differing[0]))
	case h.present.Protected:
		err = fmt.Errorf("this agent has no earlier value of %q, and only 'gossip rollout start' changes this protected key", h.key)
	case len(h.versions) == 0:
		err = fmt.Errorf("there is no key %q ('%s' lists all)", h.key, suggest.Command("gossip kv ls"))
	default:
		err = fmt.Errorf("this agent has no earlier value of %q; try another member, or import a backup", h.key)
	}
	return api.Entry{}, err
}

// lastChangeRestored reports whether the last change has brought back the value before it, as a
// rollback does. Writes of an equal value are no change. With the values A and B, oldest first:
//
//	A, B, A              true
//	A, deletion, A       true
//	A, B, deletion, A    true
//	A, B, deletion       false
//	A, B, C, A           false
func (h keyHistory) lastChangeRestored() bool {
	values := slices.DeleteFunc(slices.Clone(h.versions), func(e api.Entry) bool { return e.Deleted })

	// Skip the writes of the present value. No history keeps an earlier deletion, but one has followed
	// each write from before the key was last created.
	for len(values) > 0 && h.hasPresentValue(values[0]) {
		if values[0].Version < h.present.Created {
			return true
		}
		values = values[1:]
	}

	// Skip the writes of the replaced value, and compare the value before them.
	for _, e := range values {
		if !sameValue(e, values[0]) {
			return h.hasPresentValue(e)
		}
	}
	return false
}

// findVersion returns a version that has a value.
func findVersion(history []api.Entry, key string, version uint64) (api.Entry, error) {
	i := slices.IndexFunc(history, func(e api.Entry) bool { return e.Version == version })
	switch {
	case i < 0:
		return api.Entry{}, fmt.Errorf("this agent has no version %d of %q; '%s' lists those that it keeps",
			version, key, suggest.Command("gossip kv history"))
	case history[i].Deleted:
		return api.Entry{}, fmt.Errorf("version %d of %q is a deletion, and has no value", version, key)
	}
	return history[i], nil
}

// missesVersion reports whether a history lacks a version that is newer than e.
func missesVersion(history []api.Entry, e api.Entry) bool {
	for _, later := range history {
		if later.Previous <= e.Version {
			continue
		}

		// A version from before the key was created again is a tombstone, which no history keeps.
		if !later.Deleted && later.Previous < later.Created {
			continue
		}
		if !slices.ContainsFunc(history, func(other api.Entry) bool { return other.Version == later.Previous }) {
			return true
		}
	}
	return false
}
