package catalog

import (
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/service"
)

// Publish writes only the change, and keeps count of the size that Admit limits.
func TestEntriesFollowTheChanges(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		changed []service.Instance
		removed []string
		want    []service.Instance
	}{
		"changed":             {web(1, 1), nil, []service.Instance{web(1, 1)[0], web(2, 0)[1]}},
		"changed and added":   {web(3, 1), nil, web(3, 1)},
		"changed and removed": {web(1, 1), []string{"web1"}, web(1, 1)},
		"removed":             {nil, []string{"web0", "web1"}, nil},
	} {
		a := newMember("a", "a")
		a.Publish(web(2, 0), nil)
		a.Publish(nil, nil)
		if !a.verified {
			t.Fatal("the next Publish would compare all entries")
		}

		a.Publish(tt.changed, tt.removed)
		if got := a.Own(); !slices.EqualFunc(got, tt.want, service.Instance.Equal) {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
		fresh := newMember("a", "a")
		if fresh.Publish(tt.want, nil); a.ownSize != fresh.ownSize {
			t.Errorf("%s: the size is %d, want %d", name, a.ownSize, fresh.ownSize)
		}
	}
}

// A sweep searches for orphans only if the view has changed since the last one.
func TestOrphanThatArrivesAfterASweepIsBuried(t *testing.T) {
	t.Parallel()
	owner := newMember("a", "ab")
	owner.Publish(web(1, 0), nil)
	c := newMember("c", "cd")
	start := time.Now()
	c.Sweep(start)

	c.pull(owner)
	c.Sweep(start)
	c.Sweep(start.Add(c.cfg.OrphanTimeout + time.Second))
	if !c.Get(serviceKey("a", "web0")).Buried() {
		t.Error("the entry of an unknown member stays")
	}
}
