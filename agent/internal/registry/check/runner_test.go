package check

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// rig is a Runner with fake probes, in a synctest bubble.
type rig struct {
	*Runner
	mu      sync.Mutex
	results map[string]outcome // of the probes by check; others hang until their timeout
	ran     map[string][]time.Duration
	events  []string // calls of Changed
	began   time.Time
}

func newRig(t *testing.T, cfg Config) *rig {
	r := &rig{results: map[string]outcome{}, ran: map[string][]time.Duration{}, began: time.Now()}
	cfg.Log = hclog.NewNullLogger()
	cfg.Changed = func(id string, result Result) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.events = append(r.events, fmt.Sprintf("%s %s %s", id, result.Status, result.Output))
	}
	r.Runner = New(cfg)
	r.probe = func(ctx context.Context, c definition.Check) outcome {
		r.mu.Lock()
		r.ran[c.ID] = append(r.ran[c.ID], time.Since(r.began))
		out, ok := r.results[c.ID]
		r.mu.Unlock()
		if ok {
			return out
		}
		ctx, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		<-ctx.Done()
		return outcome{service.Critical, "hangs"}
	}
	t.Cleanup(func() {
		if err := r.Stop(t.Context()); err != nil && t.Context().Err() == nil {
			t.Error(err)
		}
	})
	return r
}

// set sets what the probe of a check returns.
func (r *rig) set(id string, status service.Status, output string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.results[id] = outcome{status, output}
}

// runs returns when the probe of a check ran, since the start.
func (r *rig) runs(id string) []time.Duration {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.ran[id])
}

// changes returns the calls of Changed since the last call.
func (r *rig) changes() string {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	defer func() { r.events = nil }()
	return strings.Join(r.events, "; ")
}

func tcp(id string, interval time.Duration) definition.Check {
	c := definition.Check{ID: id, ServiceID: "web", TCP: "localhost:1", Interval: interval}
	c.Complete()
	return c
}

func expect(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func TestSchedule(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Config{})
		r.set("a", service.Passing, "ok")
		r.Set([]definition.Check{tcp("a", time.Minute)})
		if got := r.Results()["a"]; got.Status != service.Critical {
			t.Errorf("before the first result: got %+v, want critical", got)
		}
		time.Sleep(time.Second)
		expect(t, "first run within a second", r.changes(), "a passing ok")
		time.Sleep(10 * time.Minute)
		times := r.runs("a")
		if len(times) < 10 || len(times) > 12 {
			t.Errorf("got %d runs in 10 minutes, want one each minute", len(times))
		}
		for i := 2; i < len(times); i++ {
			if pause := times[i] - times[i-1]; pause != time.Minute {
				t.Errorf("run %d came after %v, want 1m", i, pause)
			}
		}
		r.set("a", service.Critical, "refused")
		time.Sleep(time.Minute)
		expect(t, "failure", r.changes(), "a critical refused")
	})
}

func TestSet(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Config{})
		r.set("a", service.Passing, "ok")
		r.set("b", service.Passing, "ok")
		r.Set([]definition.Check{tcp("a", time.Hour), tcp("b", time.Hour)})
		time.Sleep(2 * time.Hour)
		runs := len(r.runs("a"))
		since := r.Results()["a"].Since
		r.changes()

		changed := tcp("b", 2*time.Hour)
		r.Set([]definition.Check{tcp("a", time.Hour), changed})
		time.Sleep(time.Second)
		if got := len(r.runs("a")); got != runs {
			t.Errorf("an unchanged check ran again: %d runs, want %d", got, runs)
		}
		if got := r.Results()["a"]; got.Since != since || got.Status != service.Passing {
			t.Errorf("an unchanged check lost its state: %+v", got)
		}
		expect(t, "a changed check keeps its status", r.changes(), "")
		if got := r.Results()["b"]; got.Status != service.Passing {
			t.Errorf("got %+v, want passing", got)
		}
		r.Set(nil, "a")
		if got := r.Results(); len(got) != 1 {
			t.Errorf("got %v, want b alone", got)
		}
		r.Set(nil, "b")
		runs = len(r.runs("b"))
		time.Sleep(24 * time.Hour)
		if got := len(r.runs("b")); got != runs {
			t.Errorf("a removed check ran %d times", got-runs)
		}
	})
}

// TestOthersRunOnTime has more checks that hang than can run at the same time.
func TestOthersRunOnTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Config{})
		r.set("good", service.Passing, "ok")
		r.Set([]definition.Check{tcp("good", time.Second)})
		time.Sleep(5 * time.Second)
		checks := []definition.Check{tcp("good", time.Second)}
		for i := range 3 * maxRequests {
			checks = append(checks, tcp(fmt.Sprint("bad", i), 30*time.Second))
		}
		r.Set(checks)
		time.Sleep(5 * time.Minute)
		times := r.runs("good")
		for i := 2; i < len(times); i++ {
			if pause := times[i] - times[i-1]; pause > time.Second {
				t.Fatalf("run %d came after %v, want 1s", i, pause)
			}
		}
		for id, result := range r.Results() {
			if id != "good" && (result.Output != "hangs" || len(r.runs(id)) < 5) {
				t.Errorf("%s: got %d runs and %+v", id, len(r.runs(id)), result)
			}
		}
	})
}

func TestOutputOnly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Config{})
		r.set("a", service.Warning, "90 %")
		r.Set([]definition.Check{tcp("a", time.Second)})
		time.Sleep(3 * time.Second)
		expect(t, "first result", r.changes(), "a warning 90 %")
		r.set("a", service.Warning, "91 %")
		time.Sleep(time.Minute)
		expect(t, "new output", r.changes(), "")
		if got := r.Results()["a"].Output; got != "91 %" {
			t.Errorf("got %q, want the new output", got)
		}
		time.Sleep(outputDelay)
		expect(t, "new output after minutes", r.changes(), "a warning 91 %")
	})
}

func TestFlappingKeepsTheRealStatus(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Config{})
		r.set("a", service.Passing, "ok")
		r.Set([]definition.Check{tcp("a", time.Second)})
		time.Sleep(3 * time.Second)
		expect(t, "start", r.changes(), "a passing ok")
		for i := range 5 {
			r.set("a", service.Critical, "refused")
			time.Sleep(2 * time.Second)
			r.set("a", service.Passing, "ok")
			time.Sleep(2 * time.Second)
			expect(t, fmt.Sprint("return ", i), r.changes(), "a critical refused; a passing ok")
		}
	})
}

func TestTTL(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Config{})
		c := definition.Check{ID: "a", TTL: 10 * time.Second}
		c.Complete()
		r.Set([]definition.Check{c, tcp("b", time.Minute)})
		for range 5 {
			if err := r.Update("a", service.Passing, "alive"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(9 * time.Second)
		}
		expect(t, "updates in time", strings.Split(r.changes(), ";")[0], "a passing alive")
		time.Sleep(time.Second)
		if got := r.changes(); !strings.HasSuffix(got, "a critical TTL expired (last output before timeout follows): alive") {
			t.Errorf("without an update: got %q", got)
		}
		if err := r.Update("a", service.Warning, "slow"); err != nil {
			t.Fatal(err)
		}
		expect(t, "after a new update", r.changes(), "a warning slow")
		if err := r.Update("b", service.Passing, ""); !errors.Is(err, ErrNotTTL) {
			t.Errorf("update of a tcp check: %v", err)
		}
		if err := r.Update("c", service.Passing, ""); !errors.Is(err, ErrUnknown) {
			t.Errorf("update of an unknown check: %v", err)
		}
		if err := r.Update("a", "good", ""); err == nil {
			t.Error("an invalid status is accepted")
		}
	})
}

func TestAlias(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		status := service.Passing
		r := newRig(t, Config{Alias: func(id string) service.Status {
			mu.Lock()
			defer mu.Unlock()
			if id != "db" {
				return ""
			}
			return status
		}})
		r.probe = r.run
		var checks []definition.Check
		for _, id := range []string{"db", "gone"} {
			c := definition.Check{ID: id, AliasService: id}
			c.Complete()
			checks = append(checks, c)
		}
		r.Set(checks)
		time.Sleep(3 * time.Second)
		if got := r.changes(); !strings.Contains(got, "db passing") || !strings.Contains(got, `gone critical service "gone" is not registered`) {
			t.Errorf("got %q", got)
		}
		mu.Lock()
		status = service.Maintenance
		mu.Unlock()
		time.Sleep(aliasInterval)
		expect(t, "maintenance", r.changes(), `db critical service "db" is in maintenance`)
	})
}

// TestChangedMayCallRunner calls Set and Results from Changed, and stops while it runs.
func TestChangedMayCallRunner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var r *Runner
		calls := 0
		r = New(Config{Log: hclog.NewNullLogger(), Changed: func(string, Result) {
			calls++
			r.Results()
			r.Set(nil, "a")
		}})
		r.probe = func(context.Context, definition.Check) outcome { return outcome{service.Passing, ""} }
		r.Set([]definition.Check{tcp("a", time.Second)})
		time.Sleep(time.Minute)
		if err := r.Stop(t.Context()); err != nil || calls != 1 {
			t.Errorf("got %d calls and %v, want 1", calls, err)
		}
		r.Set([]definition.Check{tcp("a", time.Second)}) // does nothing any more
	})
}

func TestOutput(t *testing.T) {
	t.Parallel()
	expect(t, "control characters", clean("a\x1b[31mb\r\nc\x00\xff\n"), "a?[31mb\nc?�")
	expect(t, "shorten", Shorten("a  b\n\n"+strings.Repeat("é", 100), 8), "a b éé")
	expect(t, "cut", cut("aé", 2), "a")
}
