package route

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

func TestWhenADeletedEntryReturns(t *testing.T) {
	deletion := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	claim := func(status, service string, age time.Duration) api.Member {
		m := member(status, service+" route=/")
		m.Registered[0].Since = deletion.Add(-age)
		return m
	}
	hosts := map[rune][]api.Member{
		'o': {claim(api.StatusAlive, "a", time.Hour)},
		'f': {claim(api.StatusFailed, "a", time.Hour)},
		'n': {claim(api.StatusAlive, "a", -time.Second)},
		'r': {claim(api.StatusAlive, "b", -time.Second)},
		'b': {claim(api.StatusAlive, "a", -time.Second), claim(api.StatusAlive, "a", time.Hour)},
	}

	// A step takes 20 s. Its claim is old, on a failed host, new, a new rival's, both old and new, or gone.
	// It then gets an entry (E), is the owner without one (w), or neither.
	for name, tt := range map[string]struct {
		history, want string
		deleted       bool
	}{
		"the tag goes a little later":  {"oo..", "ww--", true},
		"the tag stays":                {"oooo", "wwwE", true},
		"a host returns with old tags": {"fffffo.", "-----w-", true},
		"a failure restarts the wait":  {"oofoooo", "ww-wwwE", true},
		"its status changes meanwhile": {"on.", "ww-", true},
		"one instance is old":          {"b", "w", true},
		"it is registered again":       {"o.n", "w-E", true},
		"another service takes it":     {"or", "wE", true},
		"it never had an entry":        {"o", "E", false},
	} {
		deleted := map[string]time.Time{}
		if tt.deleted {
			deleted["example.com"] = deletion
		}

		var waiting Waiting
		got := ""
		for n, state := range tt.history {
			now := deletion.Add(time.Duration(n) * 20 * time.Second)
			_, free := fresh.Find(rules, hosts[state], nil)
			waiting = waiting.Next(free, deleted, func(time.Time) time.Time { return now })
			switch due, owners := waiting.Split(now, free); {
			case len(due) > 0:
				got += "E"
			case len(owners) > 0:
				got += "w"
			default:
				got += "-"
			}
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}
