package kvfile

import (
	"encoding/binary"
	"errors"
	"maps"

	"go.etcd.io/bbolt"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// sumKey is where the bucket of a handler has the checksum of a checkpoint. No entry has such a
// key, and its value is not 8 bytes long, as that of a checkpoint is.
func sumKey(key string) []byte { return []byte("\x00" + key) }

// LoadCheckpoints returns the checkpoints of a handler by key. A checkpoint is the version and
// checksum of the entry that the handler has last handled. The file has these two parts as separate
// records.
func (f *File) LoadCheckpoints(handler string) (map[string]kv.Stamp, error) {
	f.checkpointing.Lock()
	defer f.checkpointing.Unlock()

	checkpoints := map[string]kv.Stamp{}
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
				checkpoint := kv.Stamp{Version: kv.Version(binary.BigEndian.Uint64(version))}
				if sum := bucket.Get(sumKey(string(key))); len(sum) == 4 {
					checkpoint.Sum = binary.BigEndian.Uint32(sum)
				}
				checkpoints[string(key)] = checkpoint
				return nil
			})
		})
	}, skipIfNoFile)

	// Apply the changes that could not be saved yet. nil stands for a removed checkpoint.
	for id, checkpoint := range f.unsavedCheckpoints {
		switch {
		case id.handler != handler: // the checkpoint of another handler
		case checkpoint == nil:
			delete(checkpoints, id.key)
		default:
			checkpoints[id.key] = *checkpoint
		}
	}
	return checkpoints, err
}

// SetCheckpoint saves the checkpoint of a handler for a key. It stays until DeleteCheckpoints, also
// without the entry. After an error, saving is repeated with each write of the file.
func (f *File) SetCheckpoint(handler, key string, checkpoint kv.Stamp) error {
	return f.changeCheckpoints(checkpointChanges{{handler, key}: &checkpoint})
}

// DeleteCheckpoints removes the checkpoints of a handler for keys. It is repeated like
// SetCheckpoint.
func (f *File) DeleteCheckpoints(handler string, keys ...string) error {
	changes := make(checkpointChanges, len(keys))
	for _, key := range keys {
		changes[checkpointID{handler, key}] = nil
	}
	return f.changeCheckpoints(changes)
}

type checkpointID struct{ handler, key string }

// checkpointChanges has new checkpoints, and nil for those to remove.
type checkpointChanges map[checkpointID]*kv.Stamp

// changeCheckpoints saves changes of checkpoints, or keeps them for retryCheckpoints. It does not
// retry earlier ones itself: each script would then cost as much as all before it.
//
// While entries are unsaved, checkpoints wait for them. Otherwise a restart would find older
// entries than checkpoints, and run the handlers with those.
func (f *File) changeCheckpoints(changes checkpointChanges) error {
	f.checkpointing.Lock()
	defer f.checkpointing.Unlock()
	err := f.Err()
	if err == nil {
		err = f.saveCheckpoints(changes)
	}
	if err != nil {
		maps.Copy(f.unsavedCheckpoints, changes)
		return err
	}
	for id := range changes {
		delete(f.unsavedCheckpoints, id)
	}
	return nil
}

// retryCheckpoints saves the checkpoints for which that has failed. A handler without its
// checkpoint would miss a deletion while the agent is down.
func (f *File) retryCheckpoints() error {
	f.checkpointing.Lock()
	defer f.checkpointing.Unlock()
	if len(f.unsavedCheckpoints) == 0 {
		return nil
	}
	err := f.saveCheckpoints(f.unsavedCheckpoints)
	if err == nil {
		clear(f.unsavedCheckpoints)
	}
	return err
}

func (f *File) saveCheckpoints(changes checkpointChanges) error {
	return f.withDB(func(db *bbolt.DB) error {
		return f.commit(db, func(tx *bbolt.Tx) error {
			handled, err := tx.CreateBucketIfNotExists(handledBucket)
			if err != nil {
				return err
			}
			for id, checkpoint := range changes {
				bucket, err := handled.CreateBucketIfNotExists([]byte(id.handler))
				if err == nil {
					err = putCheckpoint(bucket, id.key, checkpoint)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
	}, createIfNoFile)
}

func putCheckpoint(handler *bbolt.Bucket, key string, checkpoint *kv.Stamp) error {
	if checkpoint == nil {
		return errors.Join(handler.Delete([]byte(key)), handler.Delete(sumKey(key)))
	}
	return errors.Join(
		handler.Put([]byte(key), binary.BigEndian.AppendUint64(nil, uint64(checkpoint.Version))),
		handler.Put(sumKey(key), binary.BigEndian.AppendUint32(nil, checkpoint.Sum)))
}
