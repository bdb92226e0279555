package source_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/source"
)

func TestTrust(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	members := func(statuses string) (out []api.Member) {
		for i, s := range strings.Fields(statuses) {
			out = append(out, api.Member{Name: fmt.Sprint(i), Status: s})
		}
		return out
	}
	for _, tt := range []struct {
		name  string
		view  client.View
		why   string
		until time.Duration
	}{
		{"never connected", client.View{}, "cannot reach the agent", 0},
		{"lost", client.View{Err: errors.New("refused")}, "cannot reach the agent: refused", 0},
		{"fresh", client.View{Connected: true, Since: now.Add(-4 * time.Second)}, "incomplete for 10s", 6 * time.Second},
		{"settled", client.View{Connected: true, Since: now.Add(-10 * time.Second)}, "", 0},
		{"the agent is sure", client.View{Connected: true, Confidence: &api.Confidence{Synced: true, VisibleShare: 0.3}}, "", 0},
		{"the agent appears isolated", client.View{Connected: true, Members: members("alive alive alive"),
			Confidence: &api.Confidence{Synced: true, Isolated: true, Evidence: "silence"}}, "", 0},
		{"most failed, but the agent is not isolated", client.View{Connected: true, Members: members("alive alive alive failed failed failed failed failed"),
			Confidence: &api.Confidence{Synced: true}}, "", 0},
		{"the agent has not joined", client.View{Connected: true, Confidence: &api.Confidence{}}, "not joined", 0},
		{"the agent was cut off when it was lost", client.View{Confidence: &api.Confidence{Isolated: true}}, "cannot reach the agent", 0},
		{"half failed", client.View{Connected: true, Members: members("alive alive failed failed left left left")}, "", 0},
		{"alone", client.View{Connected: true, Members: members("alive left")}, "", 0},
		{"alone by failures", client.View{Connected: true, Members: members("alive failed left left left")}, "1 members failed", 0},
		{"most failed", client.View{Connected: true, Members: members("alive failed failed left")}, "2 members failed at the same time and 1 are alive", 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			why, until := source.Trust(tt.view, source.Failures{}.Update(tt.view, now), 10*time.Second, now)
			if (why == "") != (tt.why == "") || !strings.Contains(why, tt.why) {
				t.Errorf("got %q, want %q", why, tt.why)
			}
			if want := now.Add(tt.until); (tt.until == 0 && !until.IsZero()) || (tt.until != 0 && !until.Equal(want)) {
				t.Errorf("until %v", until)
			}
		})
	}
}

// TestFailures has views of a Serf agent over several minutes. If hosts are replaced one by one,
// the view stays reliable. After a partition, it is unreliable until the partition ends, also after
// restarts.
func TestFailures(t *testing.T) {
	t.Parallel()
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	type step struct {
		at      int
		members string // in capitals if failed
		trusted bool
	}
	for name, steps := range map[string][]step{
		"replaced one by one":        {{0, "abc", true}, {5, "Abcd", true}, {10, "ABcde", true}, {15, "ABCdef", true}, {20, "ABCDefg", true}, {21, "ABCDEfgh", true}},
		"partition":                  {{0, "abcde", true}, {1, "abCDE", false}, {600, "abCDE", false}, {601, "abcDE", true}, {602, "abcde", true}},
		"last of two":                {{0, "ab", true}, {1, "aB", false}, {60, "aB", false}, {61, "aBc", true}},
		"fewer servers later":        {{0, "abcdefg", true}, {1, "abcdEFG", true}, {100, "abEFG", true}},
		"more failed at first sight": {{0, "aBCD", true}, {1, "aBCD", true}, {2, "aBCDe", true}},
	} {
		var failures source.Failures
		for i, s := range steps {
			view := client.View{Connected: true}
			for _, c := range s.members {
				status := "alive"
				if c < 'a' {
					status = "failed"
				}
				view.Members = append(view.Members, api.Member{Name: strings.ToLower(string(c)), Status: status})
			}
			now := start.Add(time.Duration(s.at) * time.Minute)
			data, err := json.Marshal(failures.Update(view, now))
			if err != nil {
				t.Fatal(err)
			}
			failures = nil
			if err := json.Unmarshal(data, &failures); err != nil {
				t.Fatal(err)
			}
			if why, _ := source.Trust(view, failures, 0, now); (why == "") != s.trusted {
				t.Errorf("%s: step %d: distrust %q", name, i, why)
			}
		}
	}
}
