package rollout

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// bystander is the Manager of an agent that takes part in no rollout. It counts its reads of entries.
type bystander struct {
	*Manager
	tb      testing.TB
	entries *kv.Store
	reader  *countingReader
}

type countingReader struct {
	kv.Reader
	reads int
}

func (r *countingReader) Get(key string) *kv.Entry {
	r.reads++
	return r.Reader.Get(key)
}

func newBystander(tb testing.TB) bystander {
	store := kv.New(kv.Config{Writer: "a", Limit: 8 << 20})
	reader := &countingReader{Reader: store}
	m := &Manager{
		cfg:        Config{Self: "a"},
		store:      reader,
		watcher:    store.Watch(""),
		unread:     map[string]*kv.Entry{},
		changed:    make(chan struct{}),
		ownChanged: make(chan struct{}),
	}
	return bystander{m, tb, store, reader}
}

func (b bystander) change(w kv.Write) {
	b.tb.Helper()
	if _, err := b.entries.WriteReserved(time.Now(), w); err != nil {
		b.tb.Fatal(err)
	}
}

// plan begins a rollout. Of two rollouts, the one with the higher version is newer.
func (b bystander) plan(id, key string, version int) {
	value := fmt.Appendf(nil, `{"id": %q, "key": %q, "starter": "b", "version": %d}`, id, key, version)
	b.change(kv.Write{Key: partKey(id, partPlan), Value: value})
}

func (b bystander) end(id string) {
	b.change(kv.Write{Key: progressKey(id, "b"), Value: fmt.Appendf(nil, `{"state": %q}`, api.RolloutRolledBack)})
}

func TestKeysFollowEachChange(t *testing.T) {
	t.Parallel()
	type keys = map[string]string
	for name, tt := range map[string]struct {
		change func(bystander)
		want   keys
	}{
		"a plan for another key": {func(b bystander) { b.plan("new", "db", 2) }, keys{"web": "first", "db": "new"}},
		"a newer plan":           {func(b bystander) { b.plan("new", "web", 2) }, keys{"web": "new"}},
		"the end":                {func(b bystander) { b.end("first") }, keys{"web": ""}},
		"a write of the key":     {func(b bystander) { b.change(kv.Write{Key: "web"}) }, keys{"web": ""}},
		"the deletion of the plan": {
			func(b bystander) { b.change(kv.Write{Key: partKey("first", partPlan), Delete: true}) }, keys{},
		},
		"another store": {func(b bystander) { b.entries.Replace(kv.New(kv.Config{}), kv.ID{}) }, keys{}},
	} {
		b := newBystander(t)
		b.plan("first", "web", 1)
		before := b.Keys()

		tt.change(b)
		if got := b.Keys(); !maps.Equal(got, tt.want) {
			t.Errorf("after %s: got %v, want %v", name, got, tt.want)
		}

		// A write compares its result with the keys from before.
		if !maps.Equal(before, keys{"web": "first"}) {
			t.Errorf("after %s: the earlier result has become %v", name, before)
		}
	}
}

func TestUnrelatedChangesCauseNoWorkForRollouts(t *testing.T) {
	t.Parallel()
	b := newBystander(t)
	b.plan("first", "web", 1)
	b.Keys()

	for _, key := range []string{"other", kv.ServicePrefix + "b/web", reportKey("web", "b")} {
		b.reader.reads = 0
		b.change(kv.Write{Key: key, Value: []byte("{}")})
		if got := b.Keys()["web"]; got != "first" || b.reader.reads > 0 {
			t.Errorf("after a change of %s: got %q, with %d reads", key, got, b.reader.reads)
		}
	}
}

// 'gossip status' asks for the rollouts of each service.
func TestRolloutsOfAKeyCauseNoWorkForOtherKeys(t *testing.T) {
	t.Parallel()
	b := newBystander(t)
	b.plan("old", "web", 1)
	b.plan("other", "db", 2)
	b.plan("new", "web", 3)
	known, _ := b.load()

	for key, want := range map[string][]string{"web": {"new", "old"}, "none": nil, "": {"new", "other", "old"}} {
		b.reader.reads = 0
		if got := idsOf(known.ofKey(key, b.reader)); !slices.Equal(got, want) || b.reader.reads != len(want) {
			t.Errorf("%q: got %q with %d reads, want %q", key, got, b.reader.reads, want)
		}
	}
}

// Each open web page lists all rollouts when a channel of Changes closes.
func TestChecksConcernOnlyRunningRollouts(t *testing.T) {
	t.Parallel()
	b := newBystander(t)
	members := view.NewStore("a")
	b.cfg.View = members
	check := func(status service.Status) {
		members.Register(map[string][]service.Instance{"b": {{ID: "web", Name: "web", Status: status}}})
	}
	wakes := func(change func()) bool {
		_, changed := b.Changes()
		change()
		select {
		case <-changed:
			return true
		default:
			return false
		}
	}
	check(service.Passing)
	members.Publish([]*view.Member{{Name: "b", Status: view.StatusAlive}})

	b.plan("first", "web", 1)
	if !wakes(func() { check(service.Critical) }) {
		t.Error("a running rollout misses the result of a check")
	}
	b.end("first")
	if wakes(func() { check(service.Passing) }) {
		t.Error("the result of a check causes work for a rollout that has ended")
	}
	if !wakes(func() { members.Publish([]*view.Member{{Name: "b", Status: view.StatusFailed}}) }) {
		t.Error("a rollout that has ended misses the failure of a member")
	}
}

func idsOf(list []decide.Rollout) (ids []string) {
	for _, r := range list {
		ids = append(ids, r.Plan.ID)
	}
	return ids
}

// This measures what the write of an unrelated entry costs here. Old rollouts must not add to it.
func BenchmarkWriteAfterRollouts(b *testing.B) {
	for _, rollouts := range []int{0, 300} {
		b.Run(fmt.Sprint("rollouts=", rollouts), func(b *testing.B) {
			m := newBystander(b)
			for i := range rollouts {
				m.plan(fmt.Sprint(i), fmt.Sprint("deploy/s", i%100), i+1)
				m.end(fmt.Sprint(i))
			}
			m.Keys()

			for b.Loop() {
				m.change(kv.Write{Key: "other"})
				m.Keys()
			}
		})
	}
}
