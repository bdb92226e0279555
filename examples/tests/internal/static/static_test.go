package static

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// requests returns a pair for each letter, a second apart: "." succeeds, "x" fails, and "l" is lost.
func requests(sides ...string) []Pair {
	pairs := make([]Pair, max(len(sides[0]), len(sides[1])))
	for side, letters := range sides {
		for i, letter := range letters + strings.Repeat(".", len(pairs)-len(letters)) {
			start := time.Duration(i) * time.Second
			pairs[i][side] = Request{Start: start, End: start + time.Millisecond, Resolver: Edge, Lost: letter == 'l'}
			if letter == 'x' {
				pairs[i][side].Err = errors.New("refused")
			}
		}
	}
	return pairs
}

func TestCompare(t *testing.T) {
	n := strings.Repeat
	for _, tt := range []struct {
		name         string
		row          Row
		effect       Effect // on edge, from the first request until second 40
		gossip, twin string
		worse        bool
		exception    string
	}{
		{"better", HAProxy, Down, ".x", ".xxx", false, ""},
		{"one failure is too many", HAProxy, Down, ".x", "", true, ""},
		{"in flight at a crash", HAProxy, Down, "x", "", false, ""},
		{"nothing is in flight when an agent stops", HAProxy, NoAgent, "x", "", true, ""},
		{"the twin's request in flight excuses no other", HAProxy, Down, ".x", "x", true, ""},
		{"one interval of a check", HAProxy, Slow, n("x", 30), n("x", 20), false, ""},
		{"more than that", HAProxy, Slow, n("x", 31), n("x", 20), true, ""},
		{"over twice as many", HAProxy, Slow, "xxx", "x", true, ""},
		{"random drops", Memcached, PacketLoss, "xxxx", "x", false, ""},
		{"more than random drops", Memcached, PacketLoss, n("x", 20), "x", true, ""},
		{"both lose a write", Memcached, Down, ".l", ".l", false, ""},
		{"the twin loses another write", Redis, Down, ".l.", "..l", true, ""},
		{"a loss is worse than an error", Redis, Down, ".l", ".x", true, ""},
		{"an exception", Database, NoAgent, ".xx", "", false, "No local agent"},
		{"an exception ends", Database, NoAgent, n(".", 51) + "x", "", true, ""},
		{"excepted failures of the twin excuse no others", Database, NoAgent, n("x", 52), n("x", 9), true, "No local agent"},
		{"an exception for errors excuses no loss", Primary, Down, n(".", 41) + "l", "", true, ""},
		{"slow servers excuse no error", HAProxy, Slow, ".x", "", true, ""},
	} {
		episodes := []Episode{{Effect: tt.effect, Hosts: []string{Edge}, Ending: 40 * time.Second, Ended: 40 * time.Second}}
		r := Compare(tt.row, requests(tt.gossip, tt.twin), episodes)
		if (r.Worse != "") != tt.worse || strings.Join(r.Exceptions, ",") != tt.exception {
			t.Errorf("%s: worse %q, exceptions %q", tt.name, r.Worse, r.Exceptions)
		}
		if got := r.Totals[Gossip].Failed; got != strings.Count(tt.gossip, "x") {
			t.Errorf("%s: the total has %d failures", tt.name, got)
		}
	}
}

// A fault excuses only the requests that need its host.
func TestExceptionsFollowHosts(t *testing.T) {
	for _, tt := range []struct {
		name               string
		row                Row
		effect             Effect        // on web-1
		began              time.Duration // the request fails at second 1
		resolver, instance string
		exception          string // "": gossip is worse
	}{
		{"the agent of the application", App, NoAgent, 0, "web-1", "web-3", "No local agent"},
		{"the agent of its database", App, NoAgent, 0, "web-2", "web-1", ""},
		{"the host of the replica", Replica, Unreachable, 0, Edge, "web-1", "Unreachable host"},
		{"the host of its primary", Replica, Unreachable, 0, Edge, "web-2", ""},
		{"the agent with the tag", Tag, NoAgent, 0, Edge, "web-1", "Name with a tag"},
		{"the agent without the tag", Tag, NoAgent, 0, Edge, "web-2", ""},
		{"a job ends during a shutdown", Job, Unreachable | Shutdown, 3 * time.Second, "web-1", "web-3", ""},
	} {
		pairs := requests(".x", "")
		pairs[1][Gossip].Resolver = tt.resolver
		pairs[1][Gossip].Instance = tt.instance
		e := Episode{Effect: tt.effect, Hosts: []string{"web-1"}, Began: tt.began, Applied: tt.began, Ending: time.Minute, Ended: time.Minute}

		r := Compare(tt.row, pairs, []Episode{e})
		if (r.Worse != "") != (tt.exception == "") || strings.Join(r.Exceptions, ",") != tt.exception {
			t.Errorf("%s: worse %q, exceptions %q", tt.name, r.Worse, r.Exceptions)
		}
	}
}

func TestRestartDuringTimeouts(t *testing.T) {
	for _, tt := range []struct {
		name          string
		slowHost      string        // until second 20
		restart, fail time.Duration // the agent of web-1 starts again, and a request fails
		worse         bool
	}{
		{"after the restart", "web-1", 5 * time.Second, 6 * time.Second, false},
		{"before the restart", "web-1", 5 * time.Second, 4 * time.Second, true},
		{"another host is slow", "web-2", 5 * time.Second, 6 * time.Second, true},
		{"long after the recovery", "web-1", 5 * time.Second, 31 * time.Second, true},
	} {
		pairs := requests(strings.Repeat(".", int(tt.fail.Seconds()))+"x", "")
		r := Compare(HAProxy, pairs, []Episode{
			{Effect: NoAgent, Hosts: []string{"web-1"}, Ending: tt.restart, Ended: tt.restart},
			{Effect: Slow, Hosts: []string{tt.slowHost}, Ending: 20 * time.Second, Ended: 20 * time.Second},
		})
		if (r.Worse != "") != tt.worse {
			t.Errorf("%s: worse %q, exceptions %q", tt.name, r.Worse, r.Exceptions)
		}
	}
}

// TestRestartsInTurn: in an upgrade, the exception begins with the restart of the slow host itself.
func TestRestartsInTurn(t *testing.T) {
	restarts := map[string]time.Duration{"web-1": time.Second, "web-2": 7 * time.Second}
	for slowHost, worse := range map[string]bool{"web-1": false, "web-2": true} {
		r := Compare(HAProxy, requests("....x", ""), []Episode{
			{Effect: NoAgent, Hosts: []string{"web-1", "web-2"}, Restarts: restarts, Ending: 9 * time.Second, Ended: 9 * time.Second},
			{Effect: Slow, Hosts: []string{slowHost}, Ending: 20 * time.Second, Ended: 20 * time.Second},
		})
		if (r.Worse != "") != worse {
			t.Errorf("%s is slow: worse %q, exceptions %q", slowHost, r.Worse, r.Exceptions)
		}
	}
}

func TestManualHasTheExceptions(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/guarantees.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "| exception |")
	var documented, names []string
	for _, line := range strings.Split(table, "\n")[2:] {
		cells := strings.Split(line, "|")
		if len(cells) < 2 {
			break
		}
		documented = append(documented, strings.TrimSpace(cells[1]))
	}
	for _, x := range exceptions {
		names = append(names, x.name)
	}
	if !slices.Equal(documented, names) {
		t.Errorf("guarantees.md has %q, the verdict %q", documented, names)
	}
}
