package kvfile

import (
	"errors"
	"slices"
	"time"

	"go.etcd.io/bbolt"
)

// unusedDays is on how many days a handler must be missing before its checkpoints are removed. Days
// are counted one by one, so neither a jump of the clock nor a long stop of the agent uses them up.
const unusedDays = 30

// Retain notes which handlers are configured, and removes the checkpoints of those that have been
// missing for long. Call it after each change of the handlers, and several times a day.
func (f *File) Retain(now time.Time, handlers []string) error {
	f.checkpointing.Lock()
	defer f.checkpointing.Unlock()
	return f.withDB(func(db *bbolt.DB) error {
		var changes map[string][]byte
		err := db.View(func(tx *bbolt.Tx) (err error) {
			changes, err = countUnused(tx, now, handlers)
			return err
		})
		if err != nil || len(changes) == 0 {
			return err
		}
		return f.commit(db, func(tx *bbolt.Tx) error { return saveUnused(tx, changes) })
	}, skipIfNoFile)
}

// countUnused counts for how many days each handler that has checkpoints in the file has been
// missing from handlers, the configured ones. It returns the records of unusedBucket that change,
// by handler, and nil for those to remove. A record has the number of days (1 byte), and the time
// at which the last day was counted (8 bytes).
func countUnused(tx *bbolt.Tx, now time.Time, handlers []string) (map[string][]byte, error) {
	changes := map[string][]byte{}
	handled := tx.Bucket(handledBucket)
	unused := bucketOf(tx, unusedBucket)
	if handled == nil {
		return changes, nil
	}

	return changes, handled.ForEachBucket(func(name []byte) error {
		record := unused.Get(name)
		switch {
		case slices.Contains(handlers, string(name)): // it is configured, so any count ends
			if record != nil {
				changes[string(name)] = nil
			}
		case len(record) != 9: // it is missing for the first time
			changes[string(name)] = encodeTime([]byte{0}, now)
		case now.Sub(decodeTime(record[1:])).Abs() >= 24*time.Hour:
			changes[string(name)] = encodeTime([]byte{record[0] + 1}, now)
		}
		return nil
	})
}

// saveUnused applies the result of countUnused, and removes the checkpoints of a handler after
// unusedDays.
func saveUnused(tx *bbolt.Tx, changes map[string][]byte) error {
	unused, err := tx.CreateBucketIfNotExists(unusedBucket)
	if err != nil {
		return err
	}

	for name, record := range changes {
		key := []byte(name)
		switch {
		case record == nil:
			err = unused.Delete(key)
		case record[0] >= unusedDays:
			err = errors.Join(unused.Delete(key), tx.Bucket(handledBucket).DeleteBucket(key))
		default:
			err = unused.Put(key, record)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
