package kvfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// history has the earlier values: kv.KeptVersions of each key, within a total size.
type history struct {
	// values maps an ID to a record. The ID is the key of the entry, a zero byte, its version and
	// its checksum. The record is its number in the bucket order, and the encoded entry. The
	// sequence of the bucket is the total size.
	values *bbolt.Bucket
	// order maps rising numbers to these IDs.
	order *bbolt.Bucket
}

func openHistory(tx *bbolt.Tx) (history, error) {
	values, err1 := tx.CreateBucketIfNotExists(historyBucket)
	order, err2 := tx.CreateBucketIfNotExists(orderBucket)
	return history{values, order}, errors.Join(err1, err2)
}

func clearHistory(tx *bbolt.Tx) error {
	for _, name := range [][]byte{historyBucket, orderBucket} {
		if err := tx.DeleteBucket(name); err != nil && !errors.Is(err, berrors.ErrBucketNotFound) {
			return err
		}
	}
	return nil
}

// eachOf calls f for the earlier values of a key, oldest first.
func (h history) eachOf(key string, f func(id, record []byte)) {
	prefix := []byte(key + "\x00")
	c := h.values.Cursor()
	for id, record := c.Seek(prefix); bytes.HasPrefix(id, prefix); id, record = c.Next() {
		f(id, record)
	}
}

// add saves an earlier value, and removes the oldest ones of its key beyond kv.KeptVersions.
func (h history) add(e *kv.Entry) error {
	encoded := e.Append(nil)
	id := append([]byte(e.Key+"\x00"), checksum(e.Version, encoded)...)
	if h.values.Get(id) != nil {
		return nil
	}

	// h.order numbers the values of all keys by arrival. The sequence counter of h.values serves as
	// their total size.
	n, err := h.order.NextSequence()
	number := binary.BigEndian.AppendUint64(nil, n)
	record := append(bytes.Clone(number), encoded...)
	err = errors.Join(err,
		h.order.Put(number, id),
		h.values.Put(id, record),
		h.values.SetSequence(h.values.Sequence()+size(id, record)))

	// The IDs of a key sort by version, so the oldest values come first.
	var ids [][]byte
	h.eachOf(e.Key, func(id, _ []byte) { ids = append(ids, bytes.Clone(id)) })
	for _, id := range ids[:max(0, len(ids)-kv.KeptVersions)] {
		err = errors.Join(err, h.remove(id))
	}
	return err
}

// size is about the space of an earlier value in both buckets.
func size(id, record []byte) uint64 { return uint64(len(id) + len(record)) } //nolint:gosec // lengths

func (h history) remove(id []byte) error {
	record := h.values.Get(id)
	total := h.values.Sequence() - min(size(id, record), h.values.Sequence())
	return errors.Join(h.order.Delete(record[:min(8, len(record))]), h.values.Delete(id), h.values.SetSequence(total))
}

// trim removes the values that were replaced first, down to a total size.
func (h history) trim(limit int) error {
	var numbers, ids [][]byte
	excess := int64(h.values.Sequence()) - int64(limit) //nolint:gosec // a size
	c := h.order.Cursor()
	for number, id := c.First(); excess > 0 && number != nil; number, id = c.Next() {
		numbers = append(numbers, bytes.Clone(number))
		ids = append(ids, bytes.Clone(id))
		excess -= int64(size(id, h.values.Get(id))) //nolint:gosec // a size
	}

	for i, id := range ids {
		if err := errors.Join(h.remove(id), h.order.Delete(numbers[i])); err != nil {
			return err
		}
	}
	return nil
}

// History returns the saved earlier values of a key. It leaves out damaged ones.
func (f *File) History(key string) (entries []*kv.Entry, err error) {
	err = f.withDB(func(db *bbolt.DB) error {
		return db.View(func(tx *bbolt.Tx) error {
			h := history{values: tx.Bucket(historyBucket)}
			if h.values == nil {
				return nil
			}
			h.eachOf(key, func(id, record []byte) {
				encoded := record[min(8, len(record)):]
				e, err := kv.Decode(encoded)
				sum := binary.BigEndian.AppendUint32(nil, crc32.Checksum(encoded, castagnoli))
				if err == nil && bytes.HasSuffix(id, sum) {
					entries = append(entries, e)
				}
			})
			return nil
		})
	}, skipIfNoFile)
	return entries, err
}
