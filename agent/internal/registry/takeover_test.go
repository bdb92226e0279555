package registry

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

func TestMayBePromoted(t *testing.T) {
	t.Parallel()
	serving, standby := service.Instance{Status: service.Passing}, service.Instance{Status: service.Critical}
	slow, drained := service.Instance{Status: service.Critical, TimedOut: true}, service.Instance{Status: service.Passing, Drain: true}
	for name, tt := range map[string]struct {
		was, is    service.Instance
		lost, want bool
	}{
		"it serves on":                {was: serving, is: serving},
		"it stays a standby":          {was: standby, is: standby},
		"it was slow":                 {was: slow, is: serving},
		"a slow one is lost":          {was: slow, is: slow, lost: true},
		"it passes in an update":      {was: service.Instance{Status: service.Critical, Drain: true}, is: drained},
		"promoted":                    {was: standby, is: serving, want: true},
		"promoted during a drain":     {was: drained, is: serving, want: true},
		"promoted and drained unseen": {was: standby, is: drained, want: true},
		"promoted and failed unseen":  {was: standby, is: service.Instance{Status: service.Critical, Since: time.Unix(1, 0)}, want: true},
		"a standby is out of sight":   {was: standby, is: standby, lost: true, want: true},
		"new":                         {is: serving, want: true},
		"another tag":                 {was: serving, is: service.Instance{Status: service.Passing, Tags: []string{"primary"}}, want: true},
	} {
		if got := mayBePromoted(tt.was, tt.is, tt.lost); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// Each instance is compared with its own earlier state, whatever has changed beside it.
func TestTakeovers(t *testing.T) {
	t.Parallel()
	snapshot := func(tags map[string]string, ids ...string) *view.Snapshot {
		m := &view.Member{Name: "other", Status: view.StatusAlive, Tags: tags}
		for _, id := range ids {
			m.Registered = append(m.Registered, service.Instance{ID: id, Name: "DB", Weight: 1, Status: service.Passing})
		}
		return &view.Snapshot{Members: []*view.Member{m}}
	}
	cache := map[string]string{"svc:cache": "80"}
	for name, tt := range map[string]struct {
		old, next *view.Snapshot
		want      string
	}{
		"removed":         {snapshot(nil, "a", "b", "c"), snapshot(nil, "b"), ""},
		"added":           {snapshot(nil, "a", "c"), snapshot(nil, "a", "b", "c"), "db b"},
		"added by a tag":  {snapshot(nil, "a", "z"), snapshot(cache, "a", "z"), "cache cache"},
		"beside a tag":    {snapshot(cache, "a", "z"), snapshot(cache, "z"), ""},
		"a new member":    {&view.Snapshot{}, snapshot(nil, "a"), "db a"},
		"a member leaves": {snapshot(nil, "a"), &view.Snapshot{}, ""},
	} {
		got := ""
		for name, changes := range takeovers(tt.old, tt.next, map[string]bool{"db": true, "cache": true}) {
			for _, change := range changes {
				if change.sign == promoted {
					got += name + " " + change.id
				}
			}
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}
