package kvfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

func TestPresenceSurvivesARestart(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "kv.db")
	a := manual(t, path, new(""))
	a.put(t, 1)
	a.Save()

	// No save is due for these changes, but the last one has them.
	want := kv.Presence{Since: time.UnixMilli(1), Current: time.UnixMilli(2), Ahead: 3}
	want.Synced = time.UnixMilli(time.Time{}.UnixMilli() + 1)
	a.store.SetPresence(want)
	a.stop()

	if got := manual(t, path, new("")).store.Presence(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// An earlier release saves only two of the times, and forgets all tombstones after their TTL.
func TestPresenceAfterARollback(t *testing.T) {
	t.Parallel()
	since, synced := time.UnixMilli(1.8e12), time.UnixMilli(1.9e12)
	o := manual(t, edited(t, func(tx *bbolt.Tx) error {
		return tx.Bucket(metaBucket).Put(presenceKey, encodeTime(encodeTime(nil, since), synced))
	}), new(""))

	got := o.store.Presence()
	forgot := synced.Add(-time.Hour)
	if !got.Since.Equal(since) || !got.Current.Equal(synced) || !got.Forgot.Time().Equal(forgot) {
		t.Errorf("got %+v", got)
	}
}

func TestWhichMetadataIsWorthASave(t *testing.T) {
	t.Parallel()
	synced := time.UnixMilli(1.8e12)
	for name, tt := range map[string]struct {
		change func(*meta)
		want   bool
	}{
		"no change":           {func(*meta) {}, false},
		"the origin":          {func(m *meta) { m.origin = []byte("new") }, true},
		"forgotten":           {func(m *meta) { m.Forgot++ }, true},
		"expired":             {func(m *meta) { m.Expired++ }, true},
		"an hour later":       {func(m *meta) { m.Synced = synced.Add(time.Hour) }, false},
		"more":                {func(m *meta) { m.Synced = synced.Add(time.Hour + time.Second) }, true},
		"the clock went back": {func(m *meta) { m.Synced = synced.Add(-2 * time.Hour) }, true},
	} {
		saved := meta{Presence: kv.Presence{Synced: synced}}
		now := saved
		tt.change(&now)
		if got := saved.outdated(now); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestOriginAloneCreatesTheFileOnlyOnRequest(t *testing.T) {
	t.Parallel()
	origin := "first"
	o := manual(t, filepath.Join(t.TempDir(), "kv.db"), &origin)
	o.Save()
	if _, err := os.Stat(o.cfg.Path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want no file", err)
	}

	o.KeepOrigin()
	origin = "second"
	o.Save()
	o.wantSaved(t, 0, "second")
	if got := o.Origin(); string(got) != origin {
		t.Errorf("the saved origin is reported as %q", got)
	}
}

func TestCutRecordOfAbsenceIsIgnored(t *testing.T) {
	t.Parallel()
	store, synced := kv.New(kv.Config{}), time.UnixMilli(1.8e12)
	loadMeta(pairs{
		string(commitKey):   []byte("2"),
		string(presenceKey): encodeTime(encodeTime(nil, synced), synced),
		string(absenceKey):  []byte("cut"),
	}, 2, store)
	if got := store.Presence(); !got.Current.Equal(synced) {
		t.Errorf("got %+v", got)
	}
}
