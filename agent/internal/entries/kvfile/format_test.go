package kvfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"go.etcd.io/bbolt"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// edited returns the path of a file with three entries, after a change.
func edited(t *testing.T, change func(*bbolt.Tx) error) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kv.db")
	a := open(t, path)
	a.put(t, 3)
	a.stop()
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(db.Update(change), db.Close()); err != nil {
		t.Fatal(err)
	}
	return path
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func refused(t *testing.T, path, want string) {
	t.Helper()
	before := read(t, path)
	for range 2 { // the first attempt must release the lock
		_, err := Open(Config{Path: path, Store: kv.New(kv.Config{}), Log: hclog.NewNullLogger()})
		if err == nil || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want the path and %q", err, want)
		}
	}
	if !bytes.Equal(before, read(t, path)) {
		t.Error("the file has changed")
	}
}

func TestFileWithoutVersion(t *testing.T) {
	t.Parallel()
	a := open(t, edited(t, func(tx *bbolt.Tx) error {
		if got := tx.Bucket(metaBucket).Get(formatKey); string(got) != "1" {
			t.Errorf("a new file has the version %q", got)
		}
		return tx.Bucket(metaBucket).Delete(formatKey)
	}))
	if n := a.store.Stats().Entries; n != 3 || a.log.Len() > 0 {
		t.Errorf("%d entries of 3; log: %s", n, a.log)
	}
}

func TestNewerFormat(t *testing.T) {
	t.Parallel()
	refused(t, edited(t, func(tx *bbolt.Tx) error {
		return errors.Join(tx.Bucket(metaBucket).Put(formatKey, []byte("2")),
			tx.Bucket(entriesBucket).Put([]byte("new"), []byte("another encoding")))
	}), "format version 2")
}

func TestNewerBolt(t *testing.T) {
	t.Parallel()
	path := edited(t, func(*bbolt.Tx) error { return nil })
	data := read(t, path)
	for page := range 2 {
		binary.NativeEndian.PutUint32(data[page*os.Getpagesize()+boltVersionAt:], 3)
	}
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	refused(t, path, "format version 3")
}

// The later version may still be able to repair it.
func TestDamagedFileOfANewerFormatIsRefused(t *testing.T) {
	t.Parallel()
	path := edited(t, func(tx *bbolt.Tx) error { return tx.Bucket(metaBucket).Put(formatKey, []byte("2")) })
	data := read(t, path)

	older := 0
	first, _ := readHeader(bytes.NewReader(data), 0)
	if second, _ := readHeader(bytes.NewReader(data), int64(os.Getpagesize())); second.tx < first.tx {
		older = os.Getpagesize()
	}
	data[older+pageHeaderSize+boltHeaderSize] ^= 1 // its checksum
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	refused(t, path, "format version 2")
}

func TestDamagedHeadersAreNoNewerBolt(t *testing.T) {
	t.Parallel()
	whole := read(t, edited(t, func(*bbolt.Tx) error { return nil }))
	for name, change := range map[string]func(header []byte){
		"the checksum": func(header []byte) { header[pageHeaderSize+boltHeaderSize] ^= 1 },
		"the version":  func(header []byte) { native.PutUint32(header[boltVersionAt:], 256) },
		"the magic number and the version": func(header []byte) {
			header[boltVersionAt-4] ^= 1
			native.PutUint32(header[boltVersionAt:], 3)
		},
	} {
		data := bytes.Clone(whole)
		change(data)
		change(data[os.Getpagesize():])
		if _, damaged := reopen(t, filepath.Join(t.TempDir(), "kv.db"), data); !damaged {
			t.Errorf("%s: the file was not set aside", name)
		}
	}
}
