package joining

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
)

// writeMarked writes pairs such as "a=1". With "a=1!", it also protects the key.
func writeMarked(f clustertest.Fleet, host int, pairs string) {
	f.T.Helper()
	for pair := range strings.FieldsSeq(pairs) {
		pair, protect := strings.CutSuffix(pair, "!")
		f.Put(host, pair)
		if protect {
			key, _, _ := strings.Cut(pair, "=")
			_, err := f.Nth(host).Client().KVProtect(f.T.Context(), api.KVProtectRequest{Key: key})
			f.Must(err)
		}
	}
}

// wantValues compares the keys "release" and "boot" of hosts.
func wantValues(f clustertest.Fleet, release, boot string, hosts ...int) {
	f.T.Helper()
	for _, host := range hosts {
		if got := f.Nth(host).Stored(); got["release"] != release || got["boot"] != boot {
			f.T.Errorf("host %d has %v, want the release %q and boot %q", host, got, release, boot)
		}
	}
}

// The cluster has the hosts 0 and 1. Host 5 never had a peer.
func TestLoneStoreChangesNoProtectedKey(t *testing.T) {
	for name, tt := range map[string]struct {
		first, cluster, lone string // in the order of writing; the lone host writes first and lone
		release              string // of the cluster, afterwards
		merges               bool
	}{
		"newer release":            {cluster: "release=1!", lone: "release=2!", release: "1"},
		"older release":            {first: "release=2!", cluster: "release=1!", release: "1"},
		"first release":            {cluster: "other=1", lone: "release=2!"},
		"plain write of a release": {cluster: "release=1!", lone: "release=2", release: "1"},

		"plain key":         {cluster: "release=1!", lone: "boot=1", release: "1", merges: true},
		"older plain write": {first: "release=2 boot=1", cluster: "release=1!", release: "1", merges: true},
		"equal release":     {cluster: "release=1!", lone: "release=1! boot=1", release: "1", merges: true},
	} {
		for _, from := range []int{0, 5} {
			t.Run(fmt.Sprint(name, "/from ", from), func(t *testing.T) {
				clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
					f.Run(clustertest.Place{}.With(0), 0, 1)
					f.Run(clustertest.Place{}, 5)
					writeMarked(f, 5, tt.first)
					writeMarked(f, 0, tt.cluster)
					writeMarked(f, 5, tt.lone)

					for range 2 { // a second try must not hide the refusal
						_, err := joinHosts(f, from, 5-from)
						if (err == nil) != tt.merges || err != nil && !strings.Contains(err.Error(), "cluster adopt") {
							t.Errorf("the join has ended with %v", err)
						}
						time.Sleep(time.Minute)
					}
					if tt.merges {
						wantValues(f, tt.release, "1", 0, 1, 5)
						return
					}
					wantValues(f, tt.release, "", 0, 1)
					wantValues(f, "2", "", 5)
					f.WantFault("two stores", 0, 1, 5)

					_, err := f.Nth(5).Client().ClusterAdopt(t.Context(), api.ClusterRequest{})
					f.Must(err)
					_, err = joinHosts(f, from, 5-from)
					f.Must(err)
					wantValues(f, tt.release, "", 0, 1, 5)
				})
			})
		}
	}
}

func TestLoneStoreChangesNoProtectedKeyOfItsSeeds(t *testing.T) {
	clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
		f.Run(clustertest.Place{}.With(0), 0, 1)
		f.Run(clustertest.Place{}, 5)
		writeMarked(f, 0, "release=1!")
		writeMarked(f, 5, "release=2!")
		for range 2 { // a restart forgets the refusal
			f.Down(5)
			f.Run(clustertest.Place{}.With(0), 5)
			time.Sleep(time.Minute)
			wantValues(f, "1", "", 0, 1)
			f.WantFault("store", 5)
		}
	})
}

// A production of one host gets its second host, whose boot script has written a key.
func TestReleaseOfOneHostReachesANewHost(t *testing.T) {
	for _, from := range []int{0, 5} {
		t.Run(fmt.Sprint("from ", from), func(t *testing.T) {
			clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
				f.Run(clustertest.Place{}, 0)
				f.Run(clustertest.Place{}, 5)
				writeMarked(f, 0, "release=1!")
				writeMarked(f, 5, "boot=1")
				_, err := joinHosts(f, from, 5-from)
				f.Must(err)
				time.Sleep(10 * time.Second)
				wantValues(f, "1", "1", 0, 5)
			})
		})
	}
}

// The check of one store must not keep it apart from the store that its own agent checks at that moment.
func TestLoneStoresMergeInAnyOrder(t *testing.T) {
	for after := time.Duration(0); after < 20*time.Millisecond; after += time.Millisecond {
		t.Run(after.String(), func(t *testing.T) {
			clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
				f.Run(clustertest.Place{}, 0, 1, 2)
				for host, pair := range []string{"a=1", "b=1", "c=1"} {
					f.Put(host, pair)
				}

				var joins sync.WaitGroup
				for host, delay := range []time.Duration{after, 10 * time.Millisecond} {
					joins.Go(func() {
						time.Sleep(delay)
						if _, err := joinHosts(f, 2-host, 1-host); err != nil {
							t.Error(err)
						}
					})
				}
				joins.Wait()
				time.Sleep(time.Minute)
				f.WantOneCluster("a=1 b=1 c=1", 0, 1, 2)
			})
		})
	}
}
