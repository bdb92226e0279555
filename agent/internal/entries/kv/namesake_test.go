package kv

import (
	"testing"
	"time"
)

// Two agents with one name each correct the entry that the other has written.
func TestNamesakesPause(t *testing.T) {
	t.Parallel()
	for _, key := range []string{ServicePrefix + "a/web", BalancerPrefix + "a/lb"} {
		for _, deletes := range []bool{false, true} {
			stores, writes := [2]*Store{newStore("a"), newStore("a")}, [2]Write{{Key: key}, {Key: key, Value: []byte("x"), Delete: deletes}}
			if _, err := stores[0].WriteReserved(start, writes[0]); err != nil {
				t.Fatal(err)
			}
			for _, now := range []time.Time{start, start.Add(time.Minute)} {
				n, from := 0, 0
				if e := stores[1].Get(key); e != nil && e.newer(stores[0].Get(key)) {
					from = 1
				}
				for ; n < 100 && len(stores[1-from].Merge(now, stores[from].Get(key)).New) > 0; n++ {
					from = 1 - from
					if _, err := stores[from].WriteReserved(now, writes[from]); err != nil {
						t.Fatal(err)
					}
				}
				if n < 2 || n > 8 {
					t.Errorf("%s at %v: %d corrections without a pause", key, now.Sub(start), n)
				}
			}
		}
	}
}

// Only entries that this agent would correct must wait. All others are news.
func TestWhichEntriesUnderTheOwnNameWait(t *testing.T) {
	t.Parallel()
	const service = ServicePrefix + "a/web"
	for name, tt := range map[string]struct {
		key, writer string
		buried      bool
		interval    time.Duration
		want        int // of 6
	}{
		"its own service":           {key: service, writer: "a", want: 1 + 3},
		"just within the period":    {key: service, writer: "a", interval: 2400 * time.Millisecond, want: 1 + 3},
		"the last after the period": {key: service, writer: "a", interval: 2500 * time.Millisecond, want: 1 + 3 + 1},
		"one in each period":        {key: service, writer: "a", interval: 10 * time.Second, want: 6},
		"the clock goes back":       {key: service, writer: "a", interval: -10 * time.Second, want: 6},
		"burials":                   {key: service, writer: "a", buried: true, want: 6},
		"another writer's service":  {key: service, writer: "b", want: 6},
		"a key of a user":           {key: "k", writer: "a", want: 6},
	} {
		s, taken := newStore("a"), 0
		for i := range 6 {
			e := valueAt(start.Add(time.Duration(i)*time.Second), tt.key, "")
			e.Writer = tt.writer
			if tt.buried {
				e = e.burial()
			}
			taken += len(s.Merge(start.Add(time.Duration(i)*tt.interval), e).New)
		}
		if taken != tt.want {
			t.Errorf("%s: took %d entries, want %d", name, taken, tt.want)
		}
	}
}
