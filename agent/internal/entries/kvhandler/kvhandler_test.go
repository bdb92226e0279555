package kvhandler

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/event/handler"
)

// host is a node: its store, what its handlers are known to have handled, and the scripts that ran.
type host struct {
	store *kv.Store
	fail  map[string]bool // by value
	took  time.Duration

	mu       sync.Mutex
	handled  map[string]kv.Stamp
	saved    uint64 // changes of the store
	unready  error
	retained [][]string
	ran      []string
}

func newHost() *host {
	return &host{
		store: kv.New(kv.Config{Writer: "a", Limit: 1 << 20, TombstoneTTL: time.Hour}),
		fail:  map[string]bool{}, handled: map[string]kv.Stamp{},
	}
}

func (h *host) LoadCheckpoints(string) (map[string]kv.Stamp, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.handled), nil
}

func (h *host) SetCheckpoint(_, key string, checkpoint kv.Stamp) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.handled[key] = checkpoint
	return nil
}

func (h *host) DeleteCheckpoints(_ string, keys ...string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, key := range keys {
		delete(h.handled, key)
	}
	return nil
}

func (h *host) Retain(_ time.Time, handlers []string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.retained = append(h.retained, handlers)
	return nil
}

func (h *host) Flush(context.Context) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.saved = h.store.Changes()
	return nil
}

func (h *host) ready() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.unready
}

func (h *host) run(_ context.Context, _ string, env []string, input []byte) (string, error) {
	time.Sleep(h.took)
	h.mu.Lock()
	defer h.mu.Unlock()
	key := strings.TrimPrefix(env[0], "GOSSIP_ENTRY_KEY=")
	if strings.HasSuffix(env[2], "true") {
		input = []byte("deleted")
	}
	h.ran = append(h.ran, key+"="+string(input))
	if h.fail[string(input)] {
		return "no such file", errors.New("exit status 1")
	}
	return "", nil
}

func (h *host) start(t *testing.T, spec string) *Runner {
	t.Helper()
	specs, _, err := handler.SplitEntries([]string{spec})
	if err != nil {
		t.Fatal(err)
	}
	return Start(Config{Store: h.store, Checkpoints: h, Ready: h.ready, Run: h.run, Log: hclog.NewNullLogger()}, specs)
}

func (h *host) write(t *testing.T, key, value string) {
	t.Helper()
	if _, err := h.store.Write(time.Now(), kv.Write{Key: key, Value: []byte(value), Delete: value == ""}); err != nil {
		t.Fatal(err)
	}
}

// scripts returns what ran since the last call.
func (h *host) scripts(after time.Duration) string {
	time.Sleep(after)
	h.mu.Lock()
	defer h.mu.Unlock()
	out := strings.Join(h.ran, " ")
	h.ran = nil
	return out
}

func expect(t *testing.T, name, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %q, want %q", name, got, want)
	}
}

func TestRunner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		h.write(t, "app/old", "1")
		h.write(t, "app/deleted", "1")
		h.write(t, "app/deleted", "")
		h.write(t, "other", "1")
		r := h.start(t, "entry:app/=./apply")
		expect(t, "at the first start", h.scripts(time.Second), "app/old=1")
		h.write(t, "app/x", "1")
		h.write(t, "app/old", "")
		expect(t, "changes", h.scripts(time.Second), "app/x=1 app/old=deleted")
		_ = r.Stop(t.Context())
		h.write(t, "app/x", "2")
		h.write(t, "app/x", "3")
		r = h.start(t, "entry:app/=./apply")
		expect(t, "after a restart, the newest version", h.scripts(time.Second), "app/x=3")

		h.fail["bad"] = true
		h.write(t, "app/x", "bad")
		h.write(t, "app/y", "good")
		expect(t, "a failure does not block others", h.scripts(500*time.Millisecond), "app/x=bad app/y=good")
		if got := r.Status("app/x"); len(got) != 1 || got[0].State != Failed || got[0].Output != "no such file" {
			t.Errorf("status of a failure: got %+v", got)
		}
		expect(t, "repeated after 1, 2, 4 seconds", h.scripts(8*time.Second), "app/x=bad app/x=bad app/x=bad")
		h.write(t, "app/x", "repaired")
		expect(t, "a new version is not delayed", h.scripts(time.Millisecond), "app/x=repaired")

		h.took = time.Minute
		for i := range 5 {
			h.write(t, "app/x", fmt.Sprint(i))
			time.Sleep(time.Second)
		}
		if got := r.Status("app/x"); len(got) != 1 || got[0].State != Running {
			t.Errorf("status of a running script: got %+v", got)
		}
		expect(t, "a slow script gets the newest version next", h.scripts(time.Hour), "app/x=0 app/x=4")
		_ = r.Stop(t.Context())
	})
}

// A failure is remembered during its repetition, and forgotten with a new version.
func TestStatusDuringRepetition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		h.fail["bad"], h.took = true, 10*time.Second
		r := h.start(t, "entry:=./apply")
		h.write(t, "x", "bad")
		h.scripts(15 * time.Second)
		if got := r.Status("x")[0]; got.State != Running || !got.Again || got.Output != "no such file" {
			t.Errorf("the second run: got %+v", got)
		}
		h.write(t, "x", "good")
		h.scripts(10 * time.Second)
		if got := r.Status("x")[0]; got.State != Running || got.Again || got.Output != "" {
			t.Errorf("a new version: got %+v", got)
		}
		h.scripts(time.Minute)
		_ = r.Stop(t.Context())
	})
}

// TestSplay: on many hosts, the scripts start at different times.
func TestSplay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		r := h.start(t, "entry:,splay:100s=./apply")
		for i := range 100 {
			h.write(t, fmt.Sprint(i), "x")
		}
		early := len(strings.Fields(h.scripts(50 * time.Second)))
		late := len(strings.Fields(h.scripts(51 * time.Second)))
		if early < 20 || late < 20 || early+late != 100 {
			t.Errorf("%d scripts in the first half of the time and %d in the second, want about 50 each", early, late)
		}
		_ = r.Stop(t.Context())
	})
}

// TestKill: whatever the store has after a kill during a script, the handler ends with it.
func TestKill(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		h.write(t, "a", "1")
		first := h.store.Get("a")
		r := h.start(t, "entry:=./apply")
		expect(t, "before", h.scripts(time.Second), "a=1")
		h.took = time.Minute
		for _, tt := range []struct{ key, want string }{{"a", "a=1"}, {"b", "b=deleted a=1"}} {
			h.write(t, tt.key, "2")
			time.Sleep(time.Second)
			after := newHost()
			after.handled, _ = h.LoadCheckpoints("")
			if h.saved != h.store.Changes() {
				t.Errorf("%s: the script runs before its entry is saved", tt.key)
			}
			after.store.Load(first)
			restarted := after.start(t, "entry:=./apply")
			expect(t, "killed during "+tt.key, after.scripts(time.Hour), tt.want)
			_ = restarted.Stop(t.Context())
		}
		_ = r.Stop(t.Context())
	})
}

func TestReplacedStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		other := newHost()
		other.write(t, "older", "theirs")
		time.Sleep(time.Second)
		h := newHost()
		for _, key := range []string{"older", "equal", "absent", "late"} {
			h.write(t, key, "ours")
		}
		equal := *h.store.Get("equal")
		equal.Value = []byte("theirs")
		other.store.Load(&equal)
		r := h.start(t, "entry:=./apply")
		h.scripts(time.Second)
		_ = r.Stop(t.Context())

		h.store, h.unready = other.store, errors.New("still fetching")
		r = h.start(t, "entry:=./apply")
		expect(t, "until the store is ready", h.scripts(time.Minute), "older=theirs equal=theirs")
		h.write(t, "late", "theirs")
		expect(t, "a key that arrives", h.scripts(time.Minute), "late=theirs")
		h.mu.Lock()
		h.unready = nil
		h.mu.Unlock()
		expect(t, "when it is ready", h.scripts(time.Minute), "absent=deleted")
		if checkpoints, _ := h.LoadCheckpoints(""); len(checkpoints) != 3 {
			t.Errorf("checkpoints after the deletion: %v", checkpoints)
		}
		if got := r.Status("absent"); got[0].State != Done {
			t.Errorf("status of the deletion: %+v", got)
		}
		_ = r.Stop(t.Context())
	})
}

// TestForgottenDeletion: the tombstone is gone before the script starts.
func TestForgottenDeletion(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		store := &forgetful{Store: h.store}
		h.write(t, "a", "1")
		spec := Spec{Text: "x", Prefixes: []string{""}, Splay: time.Minute}
		r := Start(Config{Store: store, Run: h.run, Log: hclog.NewNullLogger()}, []Spec{spec})
		expect(t, "before", h.scripts(time.Hour), "a=1")
		h.write(t, "a", "")
		expect(t, "after", h.scripts(time.Hour), "a=deleted")
		_ = r.Stop(t.Context())
	})
}

type forgetful struct{ Store }

func (f *forgetful) Get(key string) *kv.Entry {
	if e := f.Store.Get(key); e != nil && !e.Deleted {
		return e
	}
	return nil
}

func TestNewWorkBeforeRetries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		h.fail["bad"], h.took = true, 5*time.Second
		for i := range 8 {
			h.write(t, fmt.Sprint(i), "bad")
		}
		r := h.start(t, "entry:=./apply")
		h.scripts(41 * time.Second)
		h.write(t, "new", "good")
		expect(t, "after the running script", h.scripts(10*time.Second), "0=bad new=good")
		if n, _ := r.Failing(); n != 8 {
			t.Errorf("%d failing entries, want 8", n)
		}
		for i := range 400 {
			h.write(t, "busy", fmt.Sprint(i))
			time.Sleep(time.Second)
		}
		if got := h.scripts(0); !strings.Contains(got, "7=bad") {
			t.Errorf("a key that changes all the time blocks retries: %s", got)
		}
		_ = r.Stop(t.Context())
	})
}

// A handler whose filter has changed does not run its script beside the earlier one.
func TestChangedHandlerWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		h.took = time.Minute
		h.write(t, "a", "1")
		r := h.start(t, "entry:a=./apply")
		time.Sleep(time.Second)
		specs, _, err := handler.SplitEntries([]string{"entry:a,splay:1s=./apply"})
		if err != nil {
			t.Fatal(err)
		}
		r.Replace(nil)
		r.Replace(specs)
		h.write(t, "a", "2")
		if got := r.Status("a"); len(got) != 1 || got[0].State != Waiting {
			t.Errorf("got %+v", got)
		}
		expect(t, "first", h.scripts(90*time.Second), "a=1")
		expect(t, "second", h.scripts(time.Minute), "a=2")
		if err := r.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestCheckpointsLearnOfConfiguredHandlers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		r := h.start(t, "entry:app/=apply")
		time.Sleep(retainInterval + time.Minute)
		r.Replace(nil)
		time.Sleep(time.Minute)
		if err := r.Stop(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * retainInterval)
		if got := fmt.Sprint(h.retained); got != "[[entry:app/=apply] [entry:app/=apply] []]" {
			t.Errorf("got %s", got)
		}
	})
}

// The saved entries of a host that was away may be outdated. A new handler must not install them.
func TestNewHandlerWaitsForTheCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		for _, key := range []string{"kept", "replaced", "deleted"} {
			h.write(t, key, "old")
		}
		h.unready = errors.New("still fetching")
		r := h.start(t, "entry:=./apply")
		expect(t, "until the store is ready", h.scripts(time.Minute), "")
		h.write(t, "replaced", "new")
		h.write(t, "deleted", "")
		expect(t, "entries that arrive", h.scripts(time.Minute), "replaced=new")
		h.mu.Lock()
		h.unready = nil
		h.mu.Unlock()
		expect(t, "when it is ready", h.scripts(time.Minute), "kept=old")
		_ = r.Stop(t.Context())
	})
}

func TestScriptThatHangsIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		h.took = 10 * time.Minute
		h.write(t, "a", "1")
		r := h.start(t, "entry:=./apply")
		for _, want := range []int{0, 1, 0} {
			h.scripts(4 * time.Minute)
			if got := r.Stuck(); len(got) != want {
				t.Errorf("got %q, want %d reports", got, want)
			}
		}
		_ = r.Stop(t.Context())
	})
}
