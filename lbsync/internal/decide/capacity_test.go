package decide_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/decide"
)

// A pool keeps more connections than one replica takes. A full replica fails its check, and the
// connections that are closed go to the other one.
func TestFullReplicasStopLosingTheirSessions(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]string{"both have served": "pp", "one has restarted": "pc"} {
		for _, restarts := range []bool{false, true} {
			d := decide.New(database(), nil)
			d.Step(start.Add(-time.Hour), withSessions(before, nil), true)

			full, cuts := "a", 0
			for second := range 600 {
				if restarts {
					d = restart(t, d, database())
				}
				d.Step(start.Add(time.Duration(second)*sec), withSessions(map[string]string{"a": "cp", "b": "pc"}[full], nil), true)
				if strings.Contains(fencedOf(d), full) {
					full = map[string]string{"a": "b", "b": "a"}[full]
					cuts++
				}
			}
			if cuts != 1 {
				t.Errorf("%s, restarts %t: the sessions were closed %d times", name, restarts, cuts)
			}
		}
	}
}

func TestWhatClosesSessionsBesideFullServers(t *testing.T) {
	t.Parallel()
	const wasFull = "pc:5 cp:5 pp:70 "
	for name, tt := range map[string]struct{ history, fenced string }{ // states, and their seconds
		"a failed check":                  {wasFull + "cp:100", ""},
		"what looks like a failover":      {wasFull + "pc:5 cp:100", ""},
		"a drain":                         {wasFull + "dp:35", "a"},
		"a dead host":                     {wasFull + "Fp:80", "a"},
		"a failover after an hour":        {wasFull + "pc:3600 cp:1", "a"},
		"a demoted primary":               {"pc:5 cp:100", "a"},
		"a later switch back":             {"pc:5 cp:15 pc:1", "b"},
		"also at the end of its drain":    {"pc:5 cp:35 pc:1", "b"},
		"a paused agent with old results": {"pc:5 hp:2 pp:2 cp:1", "a"},
		"it passes before the closing":    {"pp:5 cp:25 pp:70 cp:35", "a"},
	} {
		d := decide.New(database(), nil)
		now := start
		for word := range strings.FieldsSeq(tt.history) {
			states, text, _ := strings.Cut(word, ":")
			seconds, _ := strconv.Atoi(text)
			for range seconds {
				d.Step(now, withSessions(states, d.Status("web").Probes), true)
				now = now.Add(sec)
			}
		}
		if got := fencedOf(d); got != tt.fenced {
			t.Errorf("%s: %q is fenced, want %q", name, got, tt.fenced)
		}
	}
}
