package reconcile_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/generic"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
)

// hangingDisk is a store whose writes can hang.
type hangingDisk struct {
	*record.Store
	hangs atomic.Bool
}

func (d *hangingDisk) wait() {
	for d.hangs.Load() {
		time.Sleep(time.Second)
	}
}

func (d *hangingDisk) SaveTarget(id string, t record.Applied) error {
	d.wait()
	return d.Store.SaveTarget(id, t)
}

// runtimeAPI is a load balancer with one command, which sets all servers.
type runtimeAPI struct {
	generic.Adapter
	mu   sync.Mutex
	sets []string
}

func readyNames(pools adapter.Pools) (names string) {
	for _, s := range pools.Services["web"].Servers {
		if !s.Draining() {
			names += s.Name
		}
	}
	return names
}

func (*runtimeAPI) Traits() adapter.Traits                      { return adapter.Traits{Reloads: true, Runtime: true} }
func (*runtimeAPI) Reload(context.Context, adapter.Cause) error { return nil }

func (*runtimeAPI) Render(pools adapter.Pools) (adapter.Rendered, error) {
	return adapter.Rendered{Files: [][]byte{[]byte(readyNames(pools))}}, nil
}

func (*runtimeAPI) Read(context.Context) (adapter.Actual, error) {
	return adapter.Actual{Instance: "1"}, nil
}

func (r *runtimeAPI) Plan(pools adapter.Pools, _ adapter.Actual) adapter.Plan {
	if strings.HasSuffix(" "+r.history(), " "+readyNames(pools)) {
		return adapter.Plan{}
	}
	return adapter.Plan{Commands: []adapter.Command{{Text: readyNames(pools)}}}
}

func (r *runtimeAPI) Apply(_ context.Context, commands []adapter.Command, _ func(adapter.Command, error)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sets = append(r.sets, commands[0].Text)
	return nil
}

func (r *runtimeAPI) history() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.sets, " ")
}

func TestDiskThatHangs(t *testing.T) {
	t.Parallel()
	for check, during := range map[string]string{"": "abc ab a", "./may-refuse": "abc"} {
		store, err := record.Open(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = store.Close() })
		cfg, disk, balancer := www(), &hangingDisk{Store: store}, &runtimeAPI{}
		cfg.Reload.MinInterval = time.Second
		cfg.Files[0].Dest, cfg.Files[0].Check = filepath.Join(t.TempDir(), "web"), strings.Fields(check)
		bubble(t, apply.New(cfg, balancer, disk), time.Hour, reconcile.Options{}, func(t *testing.T, loop *reconcile.Loop, src *fakeSource, _ func()) {
			expect := func(history, file string, state reconcile.TargetState) {
				t.Helper()
				time.Sleep(time.Minute)
				data, _ := os.ReadFile(cfg.Files[0].Dest)
				got := loop.Status().Targets[0]
				if balancer.history() != history || string(data) != file || got.State != state || (loop.Stalled() == nil) != (state == reconcile.InSync) {
					t.Errorf("got %q, the file %q, %+v, %v; want %q, %q, %s", balancer.history(), data, got, loop.Stalled(), history, file, state)
				}
			}
			a, b := member("a", "10.0.0.1:80", "alive"), member("b", "10.0.0.2:80", "alive")
			src.members(a, b, member("c", "10.0.0.3:80", "alive"))
			expect("abc", "abc", reconcile.InSync)

			loop.BeforeSave(func() error { disk.wait(); return nil })
			disk.hangs.Store(true)
			src.members(a, b, member("c", "10.0.0.3:80", "left"))
			time.Sleep(2 * time.Second)
			err := loop.Override(decide.Override{Kind: decide.Drain, Service: "web", Member: "b", Until: time.Now().Add(time.Hour)})
			if err == nil || !strings.Contains(err.Error(), "in effect") {
				t.Errorf("an order that is not saved: got %v", err)
			}
			expect(during, "abc", reconcile.IOErr)

			disk.hangs.Store(false)
			expect("abc ab a", "a", reconcile.InSync)
		})
	}
}

func TestFailedSaveIsReportedAndRepeated(t *testing.T) {
	t.Parallel()
	store, err := record.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	cfg := www()
	cfg.Reload.MinInterval, cfg.Files[0].Dest = time.Second, filepath.Join(t.TempDir(), "web")
	metrics := reconcile.NewMetrics()
	bubble(t, apply.New(cfg, &runtimeAPI{}, store), time.Hour, reconcile.Options{Metrics: metrics}, func(t *testing.T, loop *reconcile.Loop, src *fakeSource, stop func()) {
		repaired := time.Now().Add(90 * time.Second)
		loop.BeforeSave(func() error {
			if time.Now().Before(repaired) {
				return os.ErrPermission
			}
			return nil
		})
		src.members(member("a", "10.0.0.1:80", "alive"))
		for _, want := range []reconcile.TargetState{reconcile.IOErr, reconcile.InSync} {
			time.Sleep(time.Minute)
			if got := loop.Status().Targets[0]; got.State != want || strings.Contains(got.Error, "permission") != (want == reconcile.IOErr) {
				t.Errorf("got %+v, want %s", got, want)
			}
			if got := inSyncMetric(t, metrics); (got == 1) != (want == reconcile.InSync) {
				t.Errorf("lbsync_in_sync is %v in the state %q", got, want)
			}
		}

		stop()
		loop.BeforeSave(func() error { return os.ErrPermission })
		src.members(member("a", "10.0.0.1:80", "alive"), member("b", "10.0.0.2:80", "alive"))
		report, err := loop.Once(t.Context(), reconcile.Apply, func(string) {})
		if err != nil {
			t.Fatal(err)
		}
		if o := report.Targets[0]; !o.Wrote || o.String() != "failed" || !errors.Is(report.Err(), os.ErrPermission) {
			t.Errorf("once must write the file and fail, but wrote = %v, %q, %v", o.Wrote, o, report.Err())
		}
		if report, err = loop.Once(t.Context(), reconcile.Preview, func(string) {}); err != nil || report.Err() != nil {
			t.Errorf("a preview needs no saved state, but got %v, %v", err, report.Err())
		}
	})
}

func inSyncMetric(t *testing.T, m *reconcile.Metrics) float64 {
	t.Helper()
	families, err := m.Registry.Gather()
	for _, f := range families {
		if f.GetName() == "lbsync_in_sync" {
			return f.GetMetric()[0].GetGauge().GetValue()
		}
	}
	t.Fatalf("no metric: %v", err)
	return 0
}
