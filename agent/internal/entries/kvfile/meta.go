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
	// commitKey has the ID of the latest transaction of this version. If the file has a later one,
	// an earlier version has written it since.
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

// loadMeta reads metaBucket. It restores the store's kv.Presence, which says which deletions the store
// knows, and returns the saved result of Config.Origin. tx is the ID of the file's last transaction.
// current is false if an earlier version of gossip made that transaction.
func loadMeta(b getter, tx uint64, store *kv.Store) (origin []byte, current bool) {
	// Earlier versions do not record the IDs of their transactions under commitKey.
	current = string(b.Get(commitKey)) == strconv.FormatUint(tx, 10)

	// Each of these two records has two fields of the Presence, of 8 bytes each.
	presence := b.Get(presenceKey)
	absence := b.Get(absenceKey)
	switch {
	case len(presence) != 16: // none is saved, so the store keeps its own
	case len(absence) == 16 && current:
		store.SetPresence(kv.Presence{
			Since:   decodeTime(presence),
			Synced:  decodeTime(presence[8:]),
			Current: decodeTime(absence),
			Forgot:  kv.Version(binary.BigEndian.Uint64(absence[8:])),
		})
	default: // an earlier version has not kept absenceKey up to date
		store.AdoptPresence(decodeTime(presence), decodeTime(presence[8:]))
	}

	if expired := b.Get(expiredKey); len(expired) == 8 {
		p := store.Presence()
		p.Expired = kv.Version(binary.BigEndian.Uint64(expired))
		store.SetPresence(p)
	}
	if ahead := b.Get(aheadKey); len(ahead) == 8 {
		p := store.Presence()
		p.Ahead = kv.Version(binary.BigEndian.Uint64(ahead))
		store.SetPresence(p)
	}
	return bytes.Clone(b.Get(originKey)), current
}

// commit is db.Update. It notes that this version wrote the file last, once all entries have
// checksums.
func (f *File) commit(db *bbolt.DB, change func(*bbolt.Tx) error) error {
	return db.Update(func(tx *bbolt.Tx) error {
		if err := change(tx); err != nil || !f.hasAllChecksums.Load() {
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
