package requests

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

var start = time.Unix(1e9, 0)

func count(total, errors uint64) api.RequestCount {
	return api.RequestCount{Total: total, Errors: errors}
}

// The agent adds 30 seconds to the start of a problem, and nothing to its end.
func TestVerdictsOverTime(t *testing.T) {
	t.Parallel()
	both := func(total, errors uint64) Counts { return Counts{"a": count(total, errors), "b": count(total, errors)} }
	for name, c := range map[string]struct {
		usual, broken Counts // in each read; broken from second 0 to 100
		want          string // the changes of the verdict, with their seconds
	}{
		"all fail":             {both(20, 0), both(20, 20), "10 outage, 112 []"},
		"failures are slow":    {both(2000, 0), both(2, 2), "16 outage, 102 []"},
		"failures are fast":    {both(20, 0), both(2000, 2000), "2 outage, 116 []"},
		"a request a second":   {both(1, 0), both(1, 1), "12 outage, 116 []"},
		"no requests later":    {nil, both(20, 20), "2 outage, 160 []"},
		"half fail everywhere": {both(20, 0), both(20, 10), ""},
		"one server fails":     {both(20, 0), Counts{"a": count(20, 20), "b": count(20, 0)}, "2 [a], 116 []"},
		"one fails a tenth":    {both(20, 0), Counts{"a": count(20, 2), "b": count(20, 1)}, "10 [a], 112 []"},
		"not twice the others": {both(20, 0), Counts{"a": count(20, 3), "b": count(20, 2)}, ""},
		"one fails 5%":         {both(20, 0), Counts{"a": count(20, 1), "b": count(20, 0)}, ""},
	} {
		var w Window
		var changes []string
		for second, last := -100, "[]"; second < 200; second += 2 {
			now, counts := start.Add(time.Duration(second)*time.Second), c.usual
			if second > 0 && second <= 100 {
				counts = c.broken
			}
			w.Add(now, counts)
			outage, servers := w.Judge(now)
			verdict := fmt.Sprint(servers)
			if outage {
				verdict = "outage"
			}
			if verdict != last {
				changes, last = append(changes, fmt.Sprint(second, " ", verdict)), verdict
			}
		}
		if got := strings.Join(changes, ", "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestVerdictNeedsTenRecentFailures(t *testing.T) {
	t.Parallel()
	var w Window
	for i := range 10 {
		now := start.Add(time.Duration(i) * 6 * time.Second)
		w.Add(now, Counts{"a": count(1, 1)})
		if outage, servers := w.Judge(now); outage != (i == 9) || len(servers) > 0 {
			t.Errorf("after %d failures: %v, %v", i+1, outage, servers)
		}
	}
	if outage, _ := w.Judge(start.Add(2 * time.Minute)); outage {
		t.Error("the verdict outlasts the reads")
	}
}

// For an hour, 50 servers get three requests a second, of which 0.5% fail.
func TestUsualErrorsAreNoProblem(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 0))
	var w Window
	for now := start; now.Sub(start) < time.Hour; now = now.Add(2 * time.Second) {
		counts := Counts{}
		for i := range 50 * 6 {
			name, c := fmt.Sprint(i%50), count(1, 0)
			if random.Float64() < 0.005 {
				c.Errors++
			}
			counts[name] = counts[name].Add(c)
		}
		w.Add(now, counts)
		if outage, servers := w.Judge(now); outage || len(servers) > 0 {
			t.Fatalf("after %v: %v, %v", now.Sub(start), outage, servers)
		}
	}
}

func TestRateWithFrequentReads(t *testing.T) {
	t.Parallel()
	var w Window
	now := start
	for range 2000 {
		now = now.Add(100 * time.Millisecond)
		w.Add(now, Counts{"a": count(4, 1)})
	}
	if perSecond, failed := w.Rate(now, "a"); fmt.Sprintf("%.2f %.2f", perSecond, failed) != "40.00 0.25" || len(w.samples) > 61 {
		t.Errorf("got %v a second, %v failed, %d samples", perSecond, failed, len(w.samples))
	}
}

func TestDegradedService(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		a, b uint64 // errors among 20 requests
		want bool
	}{
		"two fifths fail":        {8, 8, true},
		"a tenth fails":          {2, 2, false},
		"one server explains it": {16, 0, false},
		"the other fails, too":   {12, 4, true},
	} {
		var w Window
		now := start
		for range 30 {
			now = now.Add(2 * time.Second)
			w.Add(now, Counts{"a": count(20, c.a), "b": count(20, c.b)})
		}
		if _, servers := w.Judge(now); w.Degraded(now, servers) != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
		for range 8 {
			now = now.Add(2 * time.Second)
			w.Add(now, Counts{"a": count(20, 0), "b": count(20, 0)})
		}
		if w.Degraded(now, nil) {
			t.Errorf("%s: the warning outlasts the repair", name)
		}
	}
}
