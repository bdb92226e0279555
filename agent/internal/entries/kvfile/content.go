package kvfile

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// The buckets of the file. In a file that version 0.2.0 has written last, only entries, handled and
// meta are up to date.
var (
	entriesBucket = []byte("entries") // key: encoded entry
	sumsBucket    = []byte("sums")    // key: version and checksum of the encoded entry
	handledBucket = []byte("handled") // for each handler a bucket with key: version
	unusedBucket  = []byte("unused")  // handler: days without it, and when the last one was counted
	metaBucket    = []byte("meta")
	historyBucket = []byte("history")       // see history
	orderBucket   = []byte("history_order") // see history
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum returns the record of an encoded entry for sumsBucket.
func checksum(version kv.Version, encoded []byte) []byte {
	record := binary.BigEndian.AppendUint64(make([]byte, 0, 12), uint64(version))
	return binary.BigEndian.AppendUint32(record, crc32.Checksum(encoded, castagnoli))
}

// load reads the file into the store. Entries that cannot be read are skipped and reported as
// damage. origin is the saved result of Config.Origin. current is false if an earlier version wrote
// the file last.
func load(db *bbolt.DB, store *kv.Store) (origin []byte, current bool, err error) {
	unreadable := 0
	var structureErr error
	err = db.View(func(tx *bbolt.Tx) error {
		meta := bucketOf(tx, metaBucket)
		if err := checkFormat(db.Path(), meta); err != nil {
			return err
		}
		origin, current = loadMeta(meta, uint64(tx.ID()), store) //nolint:gosec // not negative

		entries := tx.Bucket(entriesBucket)
		sums := bucketOf(tx, sumsBucket)
		structureErr = checkStructure(tx, current)
		if entries == nil {
			return nil
		}
		return entries.ForEach(func(key, value []byte) error {
			if !loadEntry(store, key, value, sums, current) {
				unreadable++
			}
			return nil
		})
	})

	if err == nil && unreadable > 0 {
		err = &damageError{fmt.Sprintf("%d entries cannot be read", unreadable)}
	}
	return origin, current, cmp.Or(err, structureErr)
}

// loadEntry reports whether a saved entry is intact, and then loads it.
func loadEntry(store *kv.Store, key, value []byte, sums getter, current bool) bool {
	e, err := kv.Decode(value)
	if err != nil || e.Key != string(key) || !intact(e, value, sums.Get(key), current) {
		return false
	}
	store.Load(e)
	return true
}

// checkStructure finds damage that leaves the pages valid.
func checkStructure(tx *bbolt.Tx, current bool) error {
	written := tx.ID() > 1 // a new file has no buckets
	onlyCheckpoints := func() bool {
		return tx.Bucket(handledBucket) != nil && tx.Bucket(entriesBucket) == nil
	}
	switch {
	case written && tx.Bucket(metaBucket) == nil && !onlyCheckpoints():
		return &damageError{"its list of buckets is incomplete"}
	case current && count(tx.Bucket(entriesBucket)) != count(tx.Bucket(sumsBucket)):
		return &damageError{"entries are missing"}
	}
	return nil
}

func count(b *bbolt.Bucket) (n int) {
	if b != nil {
		_ = b.ForEach(func(_, _ []byte) error {
			n++
			return nil
		})
	}
	return n
}

// intact checks an entry against its saved checksum. Earlier versions of gossip change entries
// without their checksums. So unless the file is current, the checksum of another version of the
// entry proves nothing.
func intact(e *kv.Entry, encoded, saved []byte, current bool) bool {
	sum := checksum(e.Version, encoded)
	if bytes.Equal(sum, saved) {
		return true
	}
	sameVersion := bytes.HasPrefix(saved, sum[:8])
	return !current && !sameVersion
}

// The size of one transaction. bbolt splits pages only at its end, so a large one is slow.
const (
	batchSize = 1 << 20
	batchKeys = 4096
)

// keysInSaveOrder returns the changed keys, sorted, with the IDs of the store first. So the IDs are
// in the first transaction, and a kill leaves no entry under those of another store.
func keysInSaveOrder(u *kv.Unsaved) []string {
	keys := make([]string, 0, len(u.Keys))
	ids := 0
	for key := range u.Keys {
		keys = append(keys, key)
		if kv.IsID(key) {
			last := len(keys) - 1
			keys[ids], keys[last] = keys[last], keys[ids]
			ids++
		}
	}
	slices.Sort(keys[:ids])
	slices.Sort(keys[ids:])
	return keys
}

// save writes the changed keys of u in one or more transactions. It removes the saved keys from u,
// so that u has the rest after an error. The last transaction also writes the metadata m, even if no
// key has changed. After a complete save, all entries in the file have checksums.
func (f *File) save(db *bbolt.DB, u *kv.Unsaved, m meta) error {
	keys := keysInSaveOrder(u)
	for {
		n := 0 // keys in this transaction
		err := f.commit(db, func(tx *bbolt.Tx) (err error) {
			if u.Reset { // the store was replaced, so the history in the file is that of another store
				if err := clearHistory(tx); err != nil {
					return err
				}
			}
			if n, err = saveBatch(tx, f.cfg.Store, keys, u.Keys); err != nil {
				return err
			}
			if n < len(keys) {
				return nil // another transaction follows
			}
			return m.save(tx)
		})
		if err != nil {
			return err
		}

		for _, key := range keys[:n] {
			delete(u.Keys, key)
		}
		keys = keys[n:]
		u.Reset = false
		if len(keys) == 0 {
			f.hasAllChecksums.Store(true)
			return nil
		}
	}
}

// saveBatch saves as many of the first keys as one transaction may have, and returns their number.
// It deletes a key that the store lacks. It adds the earlier values of the keys to the history.
func saveBatch(tx *bbolt.Tx, store *kv.Store, keys []string, earlier map[string][]*kv.Entry) (n int, err error) {
	entries, entriesErr := tx.CreateBucketIfNotExists(entriesBucket)
	sums, sumsErr := tx.CreateBucketIfNotExists(sumsBucket)
	past, historyErr := openHistory(tx)
	if err := errors.Join(entriesErr, sumsErr, historyErr); err != nil {
		return 0, err
	}

	var key, encoded []byte // reused buffers; bbolt copies keys, but values must be cloned
	size := 0
	for ; n < min(len(keys), batchKeys) && size < batchSize; n++ {
		key = append(key[:0], keys[n]...)
		if e := store.Get(keys[n]); e == nil {
			err = errors.Join(entries.Delete(key), sums.Delete(key))
		} else {
			encoded = e.Append(encoded[:0])
			size += len(encoded)
			err = errors.Join(entries.Put(key, bytes.Clone(encoded)), sums.Put(key, checksum(e.Version, encoded)))
		}

		for _, e := range earlier[keys[n]] {
			size += len(e.Value)
			err = errors.Join(err, past.add(e))
		}
		if err != nil {
			return 0, err
		}
	}
	return n, past.trim(store.HistoryLimit())
}
