package kv

import (
	"strings"
	"testing"
)

// sample returns an entry in which all fields differ.
func sample() *Entry {
	return &Entry{
		Key: "app/x", Value: []byte("value"), Flags: 7, Writer: "web-1",
		Version: 1000, Previous: 900, Created: 800,
	}
}

// Agents of all versions compare these hashes, and files have the stamps. They must not change.
func TestHashesOfReleases(t *testing.T) {
	t.Parallel()
	tombstone := sample().burial()
	for _, tt := range []struct {
		entry  *Entry
		bucket uint8
		sum    uint64
		stamp  Stamp
	}{
		{sample().seal(), 248, 0xa5b61c81096364e0, Stamp{1000, 0x82d3b5e5}},
		{tombstone, 248, 0x5bd938139cf0c002, Stamp{1001, 0xe34f1dc9}},
	} {
		if e := tt.entry; e.bucket != tt.bucket || e.sum != tt.sum || e.Stamp() != tt.stamp {
			t.Errorf("got the bucket %d, the hash %#x and the stamp %#x", e.bucket, e.sum, e.Stamp())
		}
	}
}

// Otherwise, stores with such a difference would count as equal forever.
func TestEachDifferenceChangesTheDigest(t *testing.T) {
	t.Parallel()
	original := newStore("a")
	original.Load(sample())
	for name, change := range map[string]func(*Entry){
		"key":      func(e *Entry) { e.Key = "app/y" },
		"value":    func(e *Entry) { e.Value = []byte("other") },
		"flags":    func(e *Entry) { e.Flags++ },
		"version":  func(e *Entry) { e.Version++ },
		"writer":   func(e *Entry) { e.Writer = "web-2" },
		"deletion": func(e *Entry) { e.Deleted = true },
	} {
		e, s := sample(), newStore("a")
		change(e)
		s.Load(e)
		if s.Digest() == original.Digest() {
			t.Errorf("the digest ignores the %s", name)
		}
	}
}

func TestLargestEntryIsAccepted(t *testing.T) {
	t.Parallel()
	key, value := strings.Repeat("k", 512), strings.Repeat("v", 512<<10)
	writer, other := newStore(strings.Repeat("w", 512)), newStore("b")
	checkSurvives(t, put(t, writer, start, key, value))

	compare(t, start, other, writer)
	if other.Digest() != writer.Digest() {
		t.Error("the entry does not reach another agent")
	}
}

func TestBuried(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		entry Entry
		want  bool
	}{
		"a burial":          {Entry{Key: "_k", Version: 8, Previous: 7, Deleted: true}, true},
		"a deletion":        {Entry{Key: "_k", Version: 9, Previous: 7, Deleted: true}, false},
		"a value":           {Entry{Key: "_k", Version: 8, Previous: 7}, false},
		"a user's deletion": {Entry{Key: "k", Version: 8, Previous: 7, Deleted: true}, false},
	} {
		if got := tt.entry.Buried(); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
