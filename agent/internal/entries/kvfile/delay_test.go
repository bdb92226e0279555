package kvfile

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// Instances that keep changing are saved seldom. Other entries, and the last changes, do not wait for that.
func TestSavesDuringStorm(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := open(t, filepath.Join(t.TempDir(), "kv.db"))
		saved := func() uint64 {
			synctest.Wait()
			o.mu.Lock()
			defer o.mu.Unlock()
			return o.saved
		}
		write := func(key string) {
			if _, err := o.store.WriteReserved(time.Now(), kv.Write{Key: key, Value: []byte("v")}); err != nil {
				t.Fatal(err)
			}
		}
		storm := func(d time.Duration) (saves int) {
			for i, end := 0, time.Now().Add(d); time.Now().Before(end); i++ {
				before := saved()
				write(fmt.Sprint(kv.ServicePrefix, "b/", i%100))
				if time.Sleep(10 * time.Millisecond); saved() != before {
					saves++
				}
			}
			return saves
		}
		storm(time.Second)
		if saves := storm(2 * maxPauses * stormPause); saves != 2 {
			t.Errorf("got %d saves, want 2", saves)
		}
		for _, key := range []string{kv.TokenPrefix + "t", "of/a/user"} {
			write(key)
			position := o.store.Changes()
			if storm(stormPause + batchDelay); saved() < position {
				t.Errorf("%s waits for the instances", key)
			}
		}
		storm(stormPause)
		if time.Sleep(2 * stormPause); saved() != o.store.Changes() {
			t.Error("the last changes are not saved")
		}
	})
}

func TestDelaysOfABatch(t *testing.T) {
	t.Parallel()
	var (
		storm   = activity{changes: stormKeys, onlyInstances: true}
		flood   = activity{changes: floodChanges}
		both    = activity{changes: floodChanges, onlyInstances: true}
		loading = activity{loading: true}
		user    = activity{userChange: true}
	)
	times := func(n int, a activity) []activity { return slices.Repeat([]activity{a}, n) }
	const ms = time.Millisecond

	for name, tt := range map[string]struct {
		pauseLeft time.Duration
		during    []activity // each delay; the save is due after the last one
		want      time.Duration
	}{
		"one change":        {0, []activity{{}}, 200 * ms},
		"after a pause":     {-time.Second, []activity{storm}, 200 * ms},
		"less than a flood": {0, []activity{{changes: floodChanges - 1}}, 200 * ms},
		"a short flood":     {0, []activity{flood, flood, {}}, 600 * ms},
		"an endless flood":  {0, times(15, flood), 3 * time.Second},

		"the rest of a pause":     {time.Second, []activity{{}}, time.Second},
		"a pause that is ending":  {ms, []activity{{}}, 200 * ms},
		"less than a storm":       {time.Second, []activity{{changes: stormKeys - 1, onlyInstances: true}}, time.Second},
		"a storm with a token":    {time.Second, []activity{{changes: stormKeys}}, time.Second},
		"a short storm":           {time.Second, []activity{storm, {}}, 4 * time.Second},
		"an endless storm":        {stormPause, times(10, storm), 30 * time.Second},
		"endless storm and flood": {stormPause, times(24, both), 32800 * ms},
		"a user ends a storm":     {stormPause, []activity{user, storm}, 200 * ms},
		"a flood after a user":    {stormPause, []activity{user, both, {}}, 400 * ms},

		"loading has no limit":    {0, append(times(99, loading), activity{}), 20 * time.Second},
		"loading counts as flood": {0, append(times(14, loading), flood), 3 * time.Second},
	} {
		b := newBatch(tt.pauseLeft)
		var waited time.Duration
		for i, a := range tt.during {
			if b.delay == 0 {
				t.Errorf("%s: the save is due after %d of %d delays", name, i, len(tt.during))
			}
			if !a.userChange { // it interrupts its delay at once
				waited += b.delay
			}
			b = b.next(a)
		}
		if b.delay != 0 || waited != tt.want {
			t.Errorf("%s: waits for %v and then %v, want a save after %v", name, waited, b.delay, tt.want)
		}
	}
}

func TestWhichSavesBeginAPause(t *testing.T) {
	t.Parallel()
	type save struct {
		after time.Duration // the previous one
		keys  int           // of agents
		user  bool          // it also has a key of a user
		late  bool          // it has only instances of other members
		began time.Duration // so long before the save, such instances began to wait
	}
	for name, tt := range map[string]struct {
		saves  []save
		pauses bool // after the last one
	}{
		"16 keys":             {[]save{{keys: 16}}, true},
		"15 keys":             {[]save{{keys: 15}}, false},
		"16 in three seconds": {[]save{{keys: 8}, {after: 3 * time.Second, keys: 8}}, true},
		"16 in four seconds":  {[]save{{keys: 8}, {after: 4 * time.Second, keys: 8}}, false},
		"one more after 16":   {[]save{{keys: 16}, {after: 3 * time.Second, keys: 1}}, false},
		"with a user's key":   {[]save{{keys: 16, user: true}}, false},
		"a user in between":   {[]save{{keys: 8}, {user: true}, {keys: 8}}, false},

		"a late save":                      {[]save{{keys: 100, late: true, began: time.Second}}, false},
		"one more after a late save":       {[]save{{keys: 15, late: true}, {keys: 1}}, false},
		"16 collected in three seconds":    {[]save{{keys: 16, began: 3 * time.Second}}, true},
		"16 collected in four seconds":     {[]save{{keys: 16, began: 4 * time.Second}}, false},
		"16 in two saves, in four seconds": {[]save{{keys: 8, began: 2 * time.Second}, {after: 2 * time.Second, keys: 8}}, false},
		"a storm after a long wait":        {[]save{{keys: 16, began: 4 * time.Second}, {after: batchDelay, keys: 16}}, true},
	} {
		var d stormDetector
		now := time.Now()
		for _, s := range tt.saves {
			u := kv.Unsaved{Keys: map[string][]*kv.Entry{}, Urgency: kv.UrgencyNormal}
			for i := range s.keys {
				u.Keys[fmt.Sprint(kv.ServicePrefix, i)] = nil
			}
			if s.user {
				u.Keys["k"] = nil
				u.Urgency = kv.UrgencyHigh
			}
			if s.late {
				u.Urgency = kv.UrgencyLow
			}
			now = now.Add(s.after)
			if s.began > 0 {
				d.lateSince = now.Add(-s.began)
			}
			d.observe(now, u.Urgency, len(u.Keys))
		}
		if pauses := d.pauseEnd.After(now); pauses != tt.pauses {
			t.Errorf("%s: pauses: %t", name, pauses)
		}
	}
}

func TestSteadyChangesDelayASaveOnlyForALimitedTime(t *testing.T) {
	t.Parallel()
	for changes, want := range map[int]time.Duration{floodChanges - 1: batchDelay, floodChanges: 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			store := kv.New(kv.Config{Limit: 1 << 20})
			f := &File{cfg: Config{Store: store}}
			began, took := time.Now(), make(chan time.Duration, 1)
			go func() {
				f.collect(t.Context())
				took <- time.Since(began)
			}()

			// The changes fall into the middle of each delay.
			time.Sleep(batchDelay / 2)
			for len(took) == 0 && time.Since(began) < 2*want {
				for range changes {
					if _, err := store.WriteReserved(time.Now(), kv.Write{Key: kv.ServicePrefix + "a"}); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(batchDelay)
			}
			if got := <-took; got != want {
				t.Errorf("%d changes in each delay: waited for %v, want %v", changes, got, want)
			}
		})
	}
}
