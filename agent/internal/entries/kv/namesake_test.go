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
