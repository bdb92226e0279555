package kvfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strconv"
	"time"

	"go.etcd.io/bbolt"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// Keys in metaBucket. Times are milliseconds since 1970.
var (
	presenceKey = []byte("presence") // since, synced
	absenceKey  = []byte("absence")  // current, forgot
	expiredKey  = []byte("expired")
	aheadKey    = []byte("ahead")
	originKey   = []byte("origin") // see Config.Origin
	// commitKey has the ID of the latest transaction of this release. If the file has a later one, an
	// earlier release has written it since.
	commitKey = []byte("commit")
)

// meta is what the file has besides entries.
type meta struct {
	kv.Presence
	origin []byte
}

// presenceInterval is the maximum time between two saves of kv.Presence.
const presenceInterval = time.Hour

// outdated reports whether the saved meta differs enough from another one for a write of its own.
func (m meta) outdated(now meta) bool {
	return !bytes.Equal(m.origin, now.origin) || m.Forgot != now.Forgot || m.Expired != now.Expired ||
		now.Synced.Sub(m.Synced).Abs() > presenceInterval
}

func (m meta) save(tx *bbolt.Tx) error {
	b, err := tx.CreateBucketIfNotExists(metaBucket)
	if err != nil {
		return err
	}
	return errors.Join(
		b.Put(formatKey, []byte(strconv.Itoa(formatVersion))),
		b.Put(presenceKey, encodeTime(encodeTime(nil, m.Since), m.Synced)),
		b.Put(absenceKey, binary.BigEndian.AppendUint64(encodeTime(nil, m.Current), uint64(m.Forgot))),
		b.Put(expiredKey, binary.BigEndian.AppendUint64(nil, uint64(m.Expired))),
		b.Put(aheadKey, binary.BigEndian.AppendUint64(nil, uint64(m.Ahead))),
		b.Put(originKey, m.origin))
}

// loadMeta restores the presence. current is false if an earlier release wrote the file last.
func loadMeta(b getter, tx uint64, store *kv.Store) (origin []byte, current bool) {
	current = string(b.Get(commitKey)) == strconv.FormatUint(tx, 10)
	switch p, a := b.Get(presenceKey), b.Get(absenceKey); {
	case len(p) != 16:
	case len(a) == 16 && current:
		store.SetPresence(kv.Presence{
			Since:   decodeTime(p),
			Synced:  decodeTime(p[8:]),
			Current: decodeTime(a),
			Forgot:  kv.Version(binary.BigEndian.Uint64(a[8:])),
		})
	default:
		store.AdoptPresence(decodeTime(p), decodeTime(p[8:]))
	}
	if p, expired := store.Presence(), b.Get(expiredKey); len(expired) == 8 {
		p.Expired = kv.Version(binary.BigEndian.Uint64(expired))
		store.SetPresence(p)
	}
	if p, ahead := store.Presence(), b.Get(aheadKey); len(ahead) == 8 {
		p.Ahead = kv.Version(binary.BigEndian.Uint64(ahead))
		store.SetPresence(p)
	}
	return bytes.Clone(b.Get(originKey)), current
}

// commit is db.Update. It notes that this release wrote the file last, once all entries have checksums.
func (f *File) commit(db *bbolt.DB, change func(*bbolt.Tx) error) error {
	return db.Update(func(tx *bbolt.Tx) error {
		if err := change(tx); err != nil || !f.complete.Load() {
			return err
		}
		b, err := tx.CreateBucketIfNotExists(metaBucket)
		if err != nil {
			return err
		}
		return b.Put(commitKey, []byte(strconv.Itoa(tx.ID())))
	})
}

func decodeTime(b []byte) time.Time { return time.UnixMilli(int64(binary.BigEndian.Uint64(b))) } //nolint:gosec // encoded below

func encodeTime(b []byte, t time.Time) []byte {
	return binary.BigEndian.AppendUint64(b, uint64(t.UnixMilli())) //nolint:gosec // decoded above
}
