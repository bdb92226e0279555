package kvfile

import (
	"bytes"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// FuzzRecords: with any meta data, an entry is loaded only under its own key, and from a file of this
// release only with its checksum.
func FuzzRecords(f *testing.F) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	newStore := func() *kv.Store { return kv.New(kv.Config{Writer: "a", Limit: 1 << 20, TombstoneTTL: time.Hour}) }
	written, err := newStore().Write(now, kv.Write{Key: "key", Value: []byte("value"), Flags: 7})
	if err != nil {
		f.Fatal(err)
	}
	encoded, times := written[0].Append(nil), encodeTime(encodeTime(nil, now), now)
	f.Add([]byte("key"), encoded, checksum(written[0].Version, encoded), times, times, times[:8], []byte("2"))
	f.Add([]byte("key"), encoded, []byte{}, times, []byte{}, []byte{}, []byte{})
	f.Fuzz(func(t *testing.T, key, value, sum, presence, absence, expired, commit []byte) {
		store := newStore()
		_, current := loadMeta(pairs{
			string(presenceKey): presence, string(absenceKey): absence, string(expiredKey): expired, string(commitKey): commit,
		}, 2, store)
		loaded := loadEntry(store, key, value, pairs{string(key): sum}, current)
		e := store.Get(string(key))
		if loaded != (e != nil) {
			t.Fatalf("loaded: %t, but the store has %+v", loaded, e)
		}
		if loaded && current && !bytes.Equal(sum, checksum(e.Version, value)) {
			t.Fatalf("loaded %+v with the checksum %x", e, sum)
		}
		store.Expire(now)
		if _, _, err := store.Answer(now, kv.AllEntries, firstQuestion(newStore(), now), kv.MaxAnswer); err != nil {
			t.Fatalf("the store cannot be compared: %v", err)
		}
	})
}

// firstQuestion returns the question with which a store begins a comparison.
func firstQuestion(store *kv.Store, now time.Time) (question []byte) {
	_, _ = store.Compare(now, kv.AllEntries, func(q []byte) ([]byte, error) {
		question = bytes.Clone(q)
		return nil, kv.ErrDamaged
	})
	return question
}
