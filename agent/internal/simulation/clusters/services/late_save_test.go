package services

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/entries/kvfile"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// The hosts of a diskFleet.
const (
	witnessHost  = iota // stays up
	ownerHost           // its instance changes
	observerHost        // saves that late
	diskHosts
)

const shortTombstoneTTL = time.Hour

// diskFleet is a fleet whose hosts each offer the service web, and whose disks the test reads.
type diskFleet struct{ clustertest.Fleet }

// withDiskFleet runs a test that begins 3 s after a regular save of all agents.
func withDiskFleet(t *testing.T, test func(*testing.T, diskFleet)) {
	clustertest.WithFleet(t, func(t *testing.T, fleet clustertest.Fleet) {
		f := diskFleet{fleet}
		began := time.Now()
		f.boot(witnessHost, ownerHost, observerHost)

		// An agent infers no deletions from a store that began after its last comparison, and the first one
		// is dated only to a second. The restart causes another.
		time.Sleep(kvfile.LateDelay)
		f.Down(observerHost)
		f.boot(observerHost)
		time.Sleep(kvfile.LateDelay)

		for i := range diskHosts {
			f.Must(f.Register(i, `{"name": "web", "check": {"ttl": "1000h", "status": "passing"}}`))
		}
		time.Sleep(time.Until(began.Add(5*kvfile.LateDelay + 3*time.Second)))
		test(t, f)
	})
}

func (f diskFleet) boot(hosts ...int) {
	for _, i := range hosts {
		f.StartNth(i, func(cfg *agent.Config) {
			cfg.Cluster = "prod"
			cfg.DataDir = f.Dir
			cfg.KVTombstoneTTL = shortTombstoneTTL
		})
	}
}

// kill ends agents at the same moment. What they save or send during their stop is lost.
func (f diskFleet) kill(hosts ...int) {
	synctest.Wait()
	images := f.T.TempDir()
	f.Must(os.CopyFS(images, os.DirFS(f.Dir)))

	f.Part(hosts...)
	f.Wipe(hosts...)
	f.Part()
	for _, i := range hosts {
		f.Must(os.Rename(filepath.Join(images, inmemory.Name(i)), filepath.Join(f.Dir, inmemory.Name(i))))
	}
}

// file returns the content of the file of entries of a host.
func (f diskFleet) file(host int) []byte {
	synctest.Wait()
	content, err := os.ReadFile(filepath.Join(f.Dir, inmemory.Name(host), "kv.db"))
	f.Must(err)
	return content
}

// saved returns the entry or tombstone that a host has on its disk, or nil.
func (f diskFleet) saved(host int, key string) *kv.Entry {
	path := filepath.Join(f.T.TempDir(), "kv.db")
	f.Must(os.WriteFile(path, f.file(host), 0o600))
	store := kv.New(kv.Config{Limit: 1 << 20})
	file, err := kvfile.Open(kvfile.Config{Path: path, Store: store, Log: hclog.NewNullLogger()})
	f.Must(err)

	ended, cancel := context.WithCancel(f.T.Context())
	cancel()
	file.Run(ended) // closes the file
	return store.Get(key)
}

func (f diskFleet) removeWeb(host int) {
	_, err := f.Nth(host).Session().ServiceDeregister(f.T.Context(), api.ServiceDeregisterRequest{ID: "web"})
	f.Must(err)
}

// flap changes the check of the owner, and waits for half a second.
func (f diskFleet) flap(turn int) {
	status := []service.Status{service.Critical, service.Passing}[turn%2]
	_, err := f.Nth(ownerHost).Session().CheckUpdate(f.T.Context(), api.CheckUpdateRequest{ID: "service:web", Status: status})
	f.Must(err)
	time.Sleep(500 * time.Millisecond)
}

// awaitWeb waits until all running agents have equal stores, and show this status for web on a host.
func (f diskFleet) awaitWeb(host int, want string) {
	f.T.Helper()
	harness.Within(f.T, time.Minute, 100*time.Millisecond, func() error {
		for name, a := range f.Agents {
			got := clustertest.WebStatus(a.View().Load(), host)
			if got != want || a.StoreStat("digest") != f.Nth(witnessHost).StoreStat("digest") {
				return fmt.Errorf("%s has another store, or %q in place of %q", name, got, want)
			}
		}
		return nil
	})
}

func webKey(host int) string { return kv.ServicePrefix + inmemory.Name(host) + "/web" }

func TestChecksOfAnotherMemberCauseOneSaveInTenSeconds(t *testing.T) {
	withDiskFleet(t, func(t *testing.T, f diskFleet) {
		saves := 0
		for turn := range 120 {
			before := f.file(observerHost)
			f.flap(turn)
			if !bytes.Equal(f.file(observerHost), before) {
				saves++
			}
		}
		if saves != 6 {
			t.Errorf("got %d saves in a minute, want 6", saves)
		}
	})
}

// Over the turns, a write comes at each distance from a regular save, and while an instance waits.
func TestEntriesOfUsersAreSavedWhileInstancesWait(t *testing.T) {
	withDiskFleet(t, func(t *testing.T, f diskFleet) {
		for turn := range 28 {
			f.flap(turn)
			key := fmt.Sprint("k", turn)
			began := time.Now()
			f.Write(inmemory.Name(witnessHost), key, "v")
			if took := time.Since(began); f.saved(witnessHost, key) == nil || took > 0 {
				t.Fatalf("%s is confirmed after %v; the disk has %v", key, took, f.saved(witnessHost, key))
			}

			time.Sleep(250 * time.Millisecond)
			if f.saved(ownerHost, key) == nil || f.saved(observerHost, key) == nil {
				t.Fatalf("another agent has not saved %s", key)
			}
		}
	})
}

func TestAgentRestartsAloneAfterAChangeOfAnotherMember(t *testing.T) {
	const expiry = shortTombstoneTTL + time.Minute
	for name, tt := range map[string]struct {
		removed     bool          // the instance; otherwise it becomes critical
		killed      bool          // the observer; otherwise it stops
		runs        time.Duration // the observer after the change, beyond one second
		down, alone time.Duration // the observer, before and after its start
		ownerStops  bool          // so it cannot correct an old entry
		lacks       bool          // the observer starts without the change
	}{
		"critical, clean stop":        {},
		"removed, clean stop":         {removed: true},
		"critical, killed":            {killed: true, lacks: true},
		"removed, killed":             {removed: true, killed: true, lacks: true},
		"critical, killed after 10 s": {killed: true, runs: 9 * time.Second},
		"removed, killed after 10 s":  {removed: true, killed: true, runs: 9 * time.Second},
		"critical, without the owner": {killed: true, ownerStops: true, lacks: true},
		"removed, without the owner":  {removed: true, killed: true, ownerStops: true, lacks: true},

		"down until the tombstone expires":  {removed: true, killed: true, down: expiry},
		"alone until the tombstone expires": {removed: true, killed: true, alone: expiry, lacks: true},
	} {
		t.Run(name, func(t *testing.T) {
			withDiskFleet(t, func(t *testing.T, f diskFleet) {
				want := "critical"
				if tt.removed {
					want = ""
					f.removeWeb(ownerHost)
				} else {
					f.FailCheck(ownerHost)
				}
				time.Sleep(time.Second + tt.runs)
				changed := f.Nth(ownerHost).Stored()[webKey(ownerHost)]
				if got := clustertest.WebStatus(f.Nth(observerHost).View().Load(), ownerHost); got != want {
					t.Fatalf("before its end, the observer has %q", got)
				}

				var revived atomic.Int64
				clustertest.EachRevision(f.Nth(witnessHost), func(snap *view.Snapshot) {
					if got := clustertest.WebStatus(snap, ownerHost); got != want && got != "" {
						revived.Add(1)
					}
				})
				if tt.killed {
					f.kill(observerHost)
				} else {
					f.Down(observerHost)
				}
				if tt.ownerStops {
					f.Down(ownerHost)
				}
				time.Sleep(tt.down)

				f.Part(observerHost)
				f.boot(observerHost)
				time.Sleep(time.Second + tt.alone)
				if lacks := f.Nth(observerHost).Stored()[webKey(ownerHost)] != changed; lacks != tt.lacks {
					t.Errorf("the observer lacks the change: %t", lacks)
				}
				if expires := tt.down+tt.alone > 0; expires && f.saved(witnessHost, webKey(ownerHost)) != nil {
					t.Error("the tombstone has not expired")
				}

				f.Part()
				f.awaitWeb(ownerHost, want)
				if got := f.Nth(observerHost).Stored()[webKey(ownerHost)]; got != changed || revived.Load() > 0 {
					t.Errorf("the observer ends with %q, and the witness had the old instance %d times", got, revived.Load())
				}
			})
		})
	}
}

func TestInstancesAreRightAfterKills(t *testing.T) {
	for name, hosts := range map[string][]int{
		"the owner":    {ownerHost},
		"the observer": {observerHost},
		"all":          {witnessHost, ownerHost, observerHost},
	} {
		// After the first time, no agent has saved the entries. After the second, only their writers have.
		for _, after := range []time.Duration{50 * time.Millisecond, time.Second} {
			t.Run(fmt.Sprint(name, " after ", after), func(t *testing.T) {
				withDiskFleet(t, func(t *testing.T, f diskFleet) {
					f.FailCheck(witnessHost)
					f.removeWeb(ownerHost)
					time.Sleep(after)
					f.kill(hosts...)
					if slices.Contains(hosts, observerHost) && f.saved(observerHost, webKey(ownerHost)).Deleted {
						t.Fatal("the observer has saved the removal already")
					}

					f.boot(hosts...)
					f.Sees(diskHosts, inmemory.Everyone, 10*time.Second)
					f.awaitWeb(witnessHost, "critical")
					f.awaitWeb(ownerHost, "")
					f.awaitWeb(observerHost, "passing")
				})
			})
		}
	}
}
