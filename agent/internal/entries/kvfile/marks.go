package kvfile

import (
	"encoding/binary"
	"errors"
	"maps"

	"go.etcd.io/bbolt"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// sumKey is where the bucket of a handler has the checksum of a mark. No entry has such a key, and
// its value is not 8 bytes long, as that of a mark is.
func sumKey(key string) []byte { return []byte("\x00" + key) }

// Handled returns the marks of a handler by key. A mark is the version and checksum of the entry that
// the handler has last handled. The file has these two parts as separate records.
func (f *File) Handled(handler string) (map[string]kv.Stamp, error) {
	f.marking.Lock()
	defer f.marking.Unlock()

	marks := map[string]kv.Stamp{}
	err := f.withDB(func(db *bbolt.DB) error {
		return db.View(func(tx *bbolt.Tx) error {
			handled := tx.Bucket(handledBucket)
			if handled == nil || handled.Bucket([]byte(handler)) == nil {
				return nil
			}
			bucket := handled.Bucket([]byte(handler))
			return bucket.ForEach(func(key, version []byte) error {
				if len(version) != 8 {
					return nil // the record of a checksum, which is read below with its version
				}
				mark := kv.Stamp{Version: kv.Version(binary.BigEndian.Uint64(version))}
				if sum := bucket.Get(sumKey(string(key))); len(sum) == 4 {
					mark.Sum = binary.BigEndian.Uint32(sum)
				}
				marks[string(key)] = mark
				return nil
			})
		})
	}, skipIfNoFile)

	// Apply the changes that could not be saved yet. nil stands for a removed mark.
	for id, mark := range f.unsavedMarks {
		switch {
		case id.handler != handler: // the mark of another handler
		case mark == nil:
			delete(marks, id.key)
		default:
			marks[id.key] = *mark
		}
	}
	return marks, err
}

// SetHandled saves the mark of a handler for a key. It stays until Unmark, also without the entry.
// After an error, saving is repeated with each write of the file.
func (f *File) SetHandled(handler, key string, mark kv.Stamp) error {
	return f.changeMarks(markChanges{{handler, key}: &mark})
}

// Unmark removes the marks of a handler for keys. It is repeated like SetHandled.
func (f *File) Unmark(handler string, keys ...string) error {
	changes := make(markChanges, len(keys))
	for _, key := range keys {
		changes[markID{handler, key}] = nil
	}
	return f.changeMarks(changes)
}

type markID struct{ handler, key string }

// markChanges has new marks, and nil for those to remove.
type markChanges map[markID]*kv.Stamp

// changeMarks saves changes of marks, or keeps them for retryMarks. It does not retry earlier ones
// itself: each script would then cost as much as all before it.
//
// While entries are unsaved, marks wait for them. Otherwise a restart would find older entries than
// marks, and run the handlers with those.
func (f *File) changeMarks(changes markChanges) error {
	f.marking.Lock()
	defer f.marking.Unlock()
	err := f.Err()
	if err == nil {
		err = f.saveMarks(changes)
	}
	if err != nil {
		maps.Copy(f.unsavedMarks, changes)
		return err
	}
	for id := range changes {
		delete(f.unsavedMarks, id)
	}
	return nil
}

// retryMarks saves the marks for which that has failed. A handler without its mark would miss a
// deletion while the agent is down.
func (f *File) retryMarks() error {
	f.marking.Lock()
	defer f.marking.Unlock()
	if len(f.unsavedMarks) == 0 {
		return nil
	}
	err := f.saveMarks(f.unsavedMarks)
	if err == nil {
		clear(f.unsavedMarks)
	}
	return err
}

func (f *File) saveMarks(changes markChanges) error {
	return f.withDB(func(db *bbolt.DB) error {
		return f.commit(db, func(tx *bbolt.Tx) error {
			handled, err := tx.CreateBucketIfNotExists(handledBucket)
			if err != nil {
				return err
			}
			for id, mark := range changes {
				bucket, err := handled.CreateBucketIfNotExists([]byte(id.handler))
				if err == nil {
					err = putMark(bucket, id.key, mark)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
	}, createIfNoFile)
}

func putMark(handler *bbolt.Bucket, key string, mark *kv.Stamp) error {
	if mark == nil {
		return errors.Join(handler.Delete([]byte(key)), handler.Delete(sumKey(key)))
	}
	return errors.Join(
		handler.Put([]byte(key), binary.BigEndian.AppendUint64(nil, uint64(mark.Version))),
		handler.Put(sumKey(key), binary.BigEndian.AppendUint32(nil, mark.Sum)))
}
