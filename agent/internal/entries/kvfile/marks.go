package kvfile

import (
	"encoding/binary"
	"errors"

	"go.etcd.io/bbolt"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// sumKey is where the bucket of a handler has the checksum of a mark. No entry has such a key, and
// earlier releases skip values that are not 8 bytes long.
func sumKey(key string) []byte { return []byte("\x00" + key) }

// Handled returns the marks of a handler by key.
func (f *File) Handled(handler string) (map[string]kv.Stamp, error) {
	marks := map[string]kv.Stamp{}
	err := f.update(func(db *bbolt.DB) error {
		return db.View(func(tx *bbolt.Tx) error {
			handled := tx.Bucket(handledBucket)
			if handled == nil || handled.Bucket([]byte(handler)) == nil {
				return nil
			}
			one := handled.Bucket([]byte(handler))
			return one.ForEach(func(key, version []byte) error {
				if len(version) != 8 {
					return nil
				}
				mark := kv.Stamp{Version: kv.Version(binary.BigEndian.Uint64(version))}
				if sum := one.Get(sumKey(string(key))); len(sum) == 4 {
					mark.Sum = binary.BigEndian.Uint32(sum)
				}
				marks[string(key)] = mark
				return nil
			})
		})
	}, false)
	return marks, err
}

// SetHandled saves the mark of a handler for a key. It stays until Unmark, also without the entry.
func (f *File) SetHandled(handler, key string, mark kv.Stamp) error {
	return f.changeMarks(handler, func(one *bbolt.Bucket) error {
		return errors.Join(
			one.Put([]byte(key), binary.BigEndian.AppendUint64(nil, uint64(mark.Version))),
			one.Put(sumKey(key), binary.BigEndian.AppendUint32(nil, mark.Sum)))
	})
}

// Unmark removes the marks of a handler for keys.
func (f *File) Unmark(handler string, keys ...string) error {
	return f.changeMarks(handler, func(one *bbolt.Bucket) error {
		for _, key := range keys {
			if err := errors.Join(one.Delete([]byte(key)), one.Delete(sumKey(key))); err != nil {
				return err
			}
		}
		return nil
	})
}

func (f *File) changeMarks(handler string, change func(*bbolt.Bucket) error) error {
	return f.update(func(db *bbolt.DB) error {
		return f.commit(db, func(tx *bbolt.Tx) error {
			handled, err := tx.CreateBucketIfNotExists(handledBucket)
			if err != nil {
				return err
			}
			one, err := handled.CreateBucketIfNotExists([]byte(handler))
			if err != nil {
				return err
			}
			return change(one)
		})
	}, true)
}
