package kvfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strconv"
	"time"

	"go.etcd.io/bbolt"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// The buckets of the file.
var (
	entriesBucket = []byte("entries") // key: encoded entry
	handledBucket = []byte("handled") // for each handler a bucket with key: version
	metaBucket    = []byte("meta")
	presenceKey   = []byte("presence") // in meta: since and synced in milliseconds since 1970
)

// load reads the file. Entries that cannot be read are skipped and reported as damage.
func load(db *bbolt.DB, store *kv.Store) error {
	bad := 0
	err := db.View(func(tx *bbolt.Tx) error {
		if err := checkFormat(tx); err != nil {
			return err
		}
		if meta := tx.Bucket(metaBucket); meta != nil {
			if p := meta.Get(presenceKey); len(p) == 16 {
				store.SetPresence(kv.Presence{Since: decodeTime(p), Synced: decodeTime(p[8:])})
			}
		}
		entries := tx.Bucket(entriesBucket)
		if entries == nil {
			return nil
		}
		return entries.ForEach(func(_, value []byte) error {
			if e, err := kv.Decode(value); err == nil {
				store.Load(e)
			} else {
				bad++
			}
			return nil
		})
	})
	if err == nil && bad > 0 {
		return &damageError{fmt.Sprintf("%d entries cannot be read", bad)}
	}
	return err
}

func decodeTime(b []byte) time.Time { return time.UnixMilli(int64(binary.BigEndian.Uint64(b))) } //nolint:gosec // encoded below

func encodeTime(b []byte, t time.Time) []byte {
	return binary.BigEndian.AppendUint64(b, uint64(t.UnixMilli())) //nolint:gosec // decoded above
}

// save writes changes, about batchSize bytes at a time. With all, the file contains exactly these entries afterwards.
func save(db *bbolt.DB, changes []*kv.Entry, all bool, p kv.Presence) error {
	if all {
		if err := deleteOthers(db, changes); err != nil {
			return err
		}
	}
	for first := true; first || len(changes) > 0; first = false {
		err := db.Update(func(tx *bbolt.Tx) error {
			entries, err := tx.CreateBucketIfNotExists(entriesBucket)
			if err != nil {
				return err
			}
			for size := 0; len(changes) > 0 && size < batchSize; changes = changes[1:] {
				e := changes[0]
				value := e.Append(nil)
				if all && bytes.Equal(entries.Get([]byte(e.Key)), value) {
					continue
				}
				if err := entries.Put([]byte(e.Key), value); err != nil {
					return err
				}
				size += len(value)
			}
			return saveMeta(tx, p)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func saveMeta(tx *bbolt.Tx, p kv.Presence) error {
	meta, err := tx.CreateBucketIfNotExists(metaBucket)
	if err != nil {
		return err
	}
	if err := meta.Put(formatKey, []byte(strconv.Itoa(formatVersion))); err != nil {
		return err
	}
	return meta.Put(presenceKey, encodeTime(encodeTime(nil, p.Since), p.Synced))
}

func deleteOthers(db *bbolt.DB, keep []*kv.Entry) error {
	kept := make(map[string]bool, len(keep))
	for _, e := range keep {
		kept[e.Key] = true
	}
	return db.Update(func(tx *bbolt.Tx) error {
		entries := tx.Bucket(entriesBucket)
		if entries == nil {
			return nil
		}
		var gone [][]byte
		if err := entries.ForEach(func(key, _ []byte) error {
			if !kept[string(key)] {
				gone = append(gone, bytes.Clone(key))
			}
			return nil
		}); err != nil {
			return err
		}
		for _, key := range gone {
			if err := entries.Delete(key); err != nil {
				return err
			}
		}
		return nil
	})
}

// Forget deletes entries that the store has forgotten, and saves its presence.
func (f *File) Forget(gone []*kv.Entry) error {
	return f.update(func(db *bbolt.DB) error {
		return db.Update(func(tx *bbolt.Tx) error {
			entries := tx.Bucket(entriesBucket)
			for _, e := range gone {
				if entries != nil && f.cfg.Store.Get(e.Key) == nil {
					if err := entries.Delete([]byte(e.Key)); err != nil {
						return err
					}
				}
			}
			return saveMeta(tx, f.cfg.Store.Presence())
		})
	}, false)
}
