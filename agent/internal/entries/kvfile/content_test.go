package kvfile

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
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
