package kvfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"sync"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

var errInUse = errors.New("another agent uses the file; stop that agent, or set another data_dir for this one")

// inspect checks the pages of a file before bbolt uses them. For an intact file, it loads and
// returns nothing. For a damaged one, it loads what the intact pages have into the store, and
// returns the saved result of Config.Origin with a *damageError.
func inspect(path string, store *kv.Store) (origin []byte, err error) {
	var file *os.File
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: lockWait, OpenFile: keepHandle(&file)})
	if errors.Is(err, berrors.ErrTimeout) {
		return nil, fmt.Errorf("cannot open the file of entries %s: %w", path, errInUse)
	}
	if err != nil {
		return nil, nil // File.open reports errors of the headers
	}
	defer db.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, fmt.Errorf("cannot open the file of entries: %w", err)
	}

	// The first pass only looks for damage.
	walk := func(visit func(bucket string, key, value []byte)) (uint64, error) {
		return walkPages(file, info.Size(), db.Info().PageSize, visit)
	}
	tx, damage := walk(nil)
	if damage == nil {
		return nil, nil
	}

	// The second pass copies the buckets that are needed to check the entries.
	meta := pairs{}
	sums := pairs{}
	_, _ = walk(func(bucket string, key, value []byte) {
		switch bucket {
		case string(metaBucket):
			meta[string(key)] = bytes.Clone(value)
		case string(sumsBucket):
			sums[string(key)] = bytes.Clone(value)
		}
	})
	if err := checkFormat(path, meta); err != nil {
		return nil, err
	}
	origin, current := loadMeta(meta, tx, store)

	// The third pass loads the intact entries.
	_, _ = walk(func(bucket string, key, value []byte) {
		if bucket == string(entriesBucket) {
			loadEntry(store, key, value, sums, current)
		}
	})
	return origin, damage
}

// keepHandle is os.OpenFile, and also stores the first file, which is the database. bbolt later
// opens copies of the database with the same function.
func keepHandle(handle **os.File) func(string, int, os.FileMode) (*os.File, error) {
	var first sync.Once
	return func(path string, flag int, mode os.FileMode) (*os.File, error) {
		file, err := os.OpenFile(path, flag, mode)
		first.Do(func() { *handle = file })
		return file, err
	}
}

// getter reads a bucket.
type getter interface{ Get(key []byte) []byte }

// pairs is a bucket in memory.
type pairs map[string][]byte

func (p pairs) Get(key []byte) []byte { return p[string(key)] }

// bucketOf returns an empty bucket for a missing one.
func bucketOf(tx *bbolt.Tx, name []byte) getter {
	if b := tx.Bucket(name); b != nil {
		return b
	}
	return pairs{}
}
