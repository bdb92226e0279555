package kvfile

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.etcd.io/bbolt"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

func (o opened) write(t *testing.T, w kv.Write) {
	t.Helper()
	if _, err := o.store.Write(time.Now(), w); err != nil {
		t.Fatal(err)
	}
}

// Whichever byte of a saved entry changes, the store does not get a wrong entry.
func TestChangedByte(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "kv.db")
	a := open(t, path)
	a.write(t, kv.Write{Key: "key", Value: []byte("value"), Flags: 7})
	a.write(t, kv.Write{Key: "other"})
	a.stop()
	whole, encoded := read(t, path), a.store.Get("key").Append(nil)
	for i := range encoded {
		changed := bytes.Clone(encoded)
		changed[i] ^= 1
		if err := os.WriteFile(path, bytes.ReplaceAll(whole, encoded, changed), 0o600); err != nil {
			t.Fatal(err)
		}
		b := open(t, path)
		b.stop()
		if _, err := os.Stat(b.DamagedPath()); err != nil || b.store.Stats().Entries != 1 || b.store.Get("other") == nil {
			t.Fatalf("byte %d: got %+v, %v", i, b.store.Stats(), err)
		}
		if err := os.Remove(b.DamagedPath()); err != nil {
			t.Fatal(err)
		}
	}
}

// An earlier release changes entries without their checksums.
func TestFileAfterRollback(t *testing.T) {
	t.Parallel()
	path := edited(t, func(tx *bbolt.Tx) error {
		entries := tx.Bucket(entriesBucket)
		e, err := kv.Decode(entries.Get([]byte("key/0001")))
		if err != nil {
			return err
		}
		e.Version, e.Value = e.Version+1, []byte("changed")
		return entries.Put([]byte(e.Key), e.Append(nil))
	})
	for range 2 {
		a := open(t, path)
		a.stop()
		if got := a.store.Get("key/0001"); got == nil || string(got.Value) != "changed" || a.log.Len() > 0 {
			t.Fatalf("got %+v; log: %s", got, a.log)
		}
	}
}

func TestHistory(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "kv.db")
	a := open(t, path)
	a.write(t, kv.Write{Key: "rare", Value: []byte("precious")})
	a.write(t, kv.Write{Key: "rare", Delete: true})
	for i := range 2000 {
		a.write(t, kv.Write{Key: "rare/busy", Value: fmt.Append(nil, i)})
		if i%400 == 0 || i == 1995 {
			a.flush(t)
		}
	}
	a.stop()
	b := open(t, path)
	values := func(key string) (texts []string) {
		t.Helper()
		saved, err := b.History(key)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range saved {
			texts = append(texts, string(e.Value[:min(len(e.Value), 10)]))
		}
		return texts
	}
	if got := fmt.Sprint(values("rare"), values("rare/busy")); got != "[precious] [1989 1990 1991 1992 1993 1994 1995 1996 1997 1998]" {
		t.Errorf("got %s", got)
	}
	for i := range 30 { // above the total limit
		b.write(t, kv.Write{Key: fmt.Sprint("large", i), Value: make([]byte, kv.MaxValue)})
		b.write(t, kv.Write{Key: fmt.Sprint("large", i), Delete: true})
		b.flush(t)
	}
	if len(values("rare")) > 0 || len(values("large0")) > 0 || len(values("large10")) != 1 {
		t.Error("the values that were replaced first must go first")
	}
	b.store.Replace(kv.New(kv.Config{}), kv.ID{})
	if b.flush(t); len(values("large29")) > 0 {
		t.Error("the history of another cluster is kept")
	}
}

// A changed bit in the structure of the file is reported, unless all entries are intact.
func TestChangedStructure(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "kv.db")
	a := open(t, path)
	for _, w := range []kv.Write{{Key: "a"}, {Key: "b"}, {Key: "a", Value: []byte("new")}} {
		a.write(t, w)
		a.flush(t)
	}
	whole := read(t, path) // as after a kill
	a.stop()
	for at := range whole {
		if at%os.Getpagesize() >= 128 || at%2 == 1 || at > 8*os.Getpagesize() {
			continue
		}
		changed := bytes.Clone(whole)
		changed[at] ^= 1
		path := filepath.Join(t.TempDir(), "kv.db")
		if err := os.WriteFile(path, changed, 0o600); err != nil {
			t.Fatal(err)
		}
		store := kv.New(kv.Config{})
		f, err := Open(Config{Path: path, Store: store, Log: hclog.NewNullLogger()})
		if err != nil {
			t.Fatalf("byte %d: %v", at, err)
		}
		if f.db != nil {
			f.db.Close()
			if store.Digest() != a.store.Digest() {
				t.Errorf("byte %d: the store has changed without a report", at)
			}
		}
	}
}

// editedInPlace is edited for damage: the file still counts as written by this version.
func editedInPlace(t *testing.T, change func(*bbolt.Tx) error) string {
	t.Helper()
	return edited(t, func(tx *bbolt.Tx) error {
		return errors.Join(tx.Bucket(metaBucket).Put(commitKey, fmt.Append(nil, tx.ID())), change(tx))
	})
}

// The intact entries are loaded, and saved in a new file.
func TestDamageWithValidPagesIsFound(t *testing.T) {
	t.Parallel()
	key := []byte("key/0001")
	changeValue := func(tx *bbolt.Tx) error {
		entries := tx.Bucket(entriesBucket)
		return entries.Put(key, bytes.Replace(entries.Get(key), []byte("vv"), []byte("vw"), 1))
	}
	for name, tt := range map[string]struct {
		path   string
		intact int
	}{
		"a missing entry": {editedInPlace(t, func(tx *bbolt.Tx) error {
			return tx.Bucket(entriesBucket).Delete(key)
		}), 2},
		"a missing checksum": {editedInPlace(t, func(tx *bbolt.Tx) error {
			return tx.Bucket(sumsBucket).Delete(key)
		}), 2},
		"no metadata": {edited(t, func(tx *bbolt.Tx) error { return tx.DeleteBucket(metaBucket) }), 3},
		"neither metadata nor entries": {edited(t, func(tx *bbolt.Tx) error {
			return errors.Join(tx.DeleteBucket(metaBucket), tx.DeleteBucket(entriesBucket))
		}), 0},
		"no metadata, but checkpoints": {edited(t, func(tx *bbolt.Tx) error {
			_, err := tx.CreateBucket(handledBucket)
			return errors.Join(err, tx.DeleteBucket(metaBucket))
		}), 3},
		"a changed value after a rollback": {edited(t, changeValue), 2},
		"a changed key after a rollback": {edited(t, func(tx *bbolt.Tx) error {
			entries := tx.Bucket(entriesBucket)
			return errors.Join(entries.Put([]byte("other"), bytes.Clone(entries.Get(key))), entries.Delete(key))
		}), 2},
	} {
		o := manual(t, tt.path, new(""))
		if _, err := os.Stat(o.DamagedPath()); err != nil || o.store.Stats().Entries != tt.intact {
			t.Errorf("%s: %d entries were loaded, %v", name, o.store.Stats().Entries, err)
		}
		o.Save()
		if tt.intact > 0 {
			o.wantSaved(t, tt.intact, "")
		}
	}
}

// A checkpoint that is saved first must not make the missing checksums count as damage.
func TestChecksumsAreAddedAfterARollback(t *testing.T) {
	t.Parallel()
	o := manual(t, edited(t, func(tx *bbolt.Tx) error { return tx.DeleteBucket(sumsBucket) }), new(""))
	if err := o.SetCheckpoint("h", "k", kv.Stamp{Version: 1}); err != nil {
		t.Fatal(err)
	}
	o.wantSaved(t, 3, "")

	o.Save()
	if err := o.SetCheckpoint("h", "k", kv.Stamp{Version: 2}); err != nil {
		t.Fatal(err)
	}
	if next := o.afterKill(t); !next.hasAllChecksums.Load() || next.store.Stats().Entries != 3 {
		t.Errorf("the file still counts as that of an earlier release, with %+v", next.store.Stats())
	}
}

// Otherwise a kill between two transactions could leave entries under the ID of another store.
func TestIDsAreSavedFirst(t *testing.T) {
	t.Parallel()
	want := []string{kv.ClusterKey("1"), kv.ClusterKey("2"), kv.ClusterKey("3"), "A", "_balancer/a", "a", "b"}
	u := kv.Unsaved{Keys: map[string][]*kv.Entry{}}
	for _, key := range want {
		u.Keys[key] = nil
	}
	for range 20 { // the order of a map varies
		if got := keysInSaveOrder(&u); !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

func TestResetInSeveralTransactionsSavesAll(t *testing.T) {
	t.Parallel()
	o := manual(t, filepath.Join(t.TempDir(), "kv.db"), new("new"))
	o.store.Replace(kv.New(kv.Config{}), kv.ID{})
	o.write(t, kv.Write{Key: "a", Value: []byte("earlier")})
	for _, key := range []string{"a", "b", "c"} {
		o.write(t, kv.Write{Key: key, Value: make([]byte, batchSize/2)})
	}

	o.Save()
	o.wantSaved(t, 3, "new")
	if earlier, err := o.History("a"); err != nil || len(earlier) != 1 {
		t.Errorf("got %d earlier values, %v; want that of the new store", len(earlier), err)
	}
}

func TestHistoryLeavesOutDamagedValues(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "kv.db")
	a := manual(t, path, new(""))
	for _, value := range []string{"damaged", "intact", "present"} {
		a.write(t, kv.Write{Key: "k", Value: []byte(value)})
	}
	a.stop()
	changed := bytes.ReplaceAll(read(t, path), []byte("damaged"), []byte("changed"))
	if err := os.WriteFile(path, changed, 0o600); err != nil {
		t.Fatal(err)
	}

	earlier, err := manual(t, path, new("")).History("k")
	if err != nil || len(earlier) != 1 || string(earlier[0].Value) != "intact" {
		t.Errorf("got %v, %v", earlier, err)
	}
}

// unsavable returns earlier values that bbolt rejects, as it would any on a full disk.
func unsavable() []*kv.Entry { return []*kv.Entry{{Key: strings.Repeat("k", bbolt.MaxKeySize)}} }

// The presence must not claim entries that the file lacks.
func TestSaveThatFailsHalfwayKeepsTheRestAndTheOldMetadata(t *testing.T) {
	t.Parallel()
	o := manual(t, filepath.Join(t.TempDir(), "kv.db"), new("old"))
	o.put(t, 1)
	o.Save()
	for _, key := range []string{"a", "b", "c"} {
		o.write(t, kv.Write{Key: key, Value: make([]byte, batchSize/2)})
	}

	u := o.store.TakeUnsaved()
	u.Keys["c"] = unsavable()
	err := o.save(o.db, &u, meta{origin: []byte("new")})
	if rest := slices.Collect(maps.Keys(u.Keys)); err == nil || !slices.Equal(rest, []string{"c"}) {
		t.Errorf("got %v, and the unsaved keys %q", err, rest)
	}
	o.wantSaved(t, 3, "old")
}

// The total size decides when values are removed, so it must be that of the values that are there.
func TestHistoryCountsEachKeptValueOnce(t *testing.T) {
	t.Parallel()
	o := manual(t, filepath.Join(t.TempDir(), "kv.db"), new(""))
	err := o.withDB(func(db *bbolt.DB) error {
		return db.Update(func(tx *bbolt.Tx) error {
			h, err := openHistory(tx)
			for i := range 30 { // each version twice
				err = errors.Join(err, h.add(&kv.Entry{Key: "k", Version: kv.Version(1 + i/2)}))
			}

			var total uint64
			h.eachOf("k", func(id, record []byte) { total += size(id, record) })
			if count(h.values) != 10 || count(h.order) != 10 || h.values.Sequence() != total {
				t.Errorf("%d values with %d bytes count as %d with %d",
					count(h.values), total, count(h.order), h.values.Sequence())
			}
			return err
		})
	}, createIfNoFile)
	if err != nil {
		t.Fatal(err)
	}
}
