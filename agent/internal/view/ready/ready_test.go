package ready

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
)

func TestWaits(t *testing.T) {
	t.Parallel()
	now, fault := time.Now(), errors.New("fault")
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	soon, old := now.Add(time.Second), ago(time.Hour)
	synced, joining, whole := Search{Synced: true}, Search{Synced: true, Joins: 1}, Store{Stage: Complete}
	survivor := Search{Resumed: ago(SurvivorWait), WaitUntil: old, LastLost: "failed", LostAt: ago(time.Minute)}
	with := func(s Search, change func(*Search)) Search { change(&s); return s }
	for name, tt := range map[string]struct {
		search              Search
		store               Store
		isolated, remaining bool
		want                string
		stage               Stage
	}{
		"silent seeds":                    {search: Search{Contacted: true}, want: "seeds"},
		"its own seed":                    {search: Search{Contacted: true, Seeded: true}, stage: Founder},
		"a seed refuses":                  {search: Search{Contacted: true, Seeded: true, Refused: true}, want: "acceptance"},
		"booting members refuse at once":  {search: Search{Contacted: true, Seeded: true, WaitUntil: soon}, want: "saved-members"},
		"they stay away":                  {search: Search{Contacted: true, Seeded: true, WaitUntil: now}, stage: Founder},
		"and so do the seeds":             {search: Search{Contacted: true, WaitUntil: now}, want: "seeds"},
		"one saved member has answered":   {search: Search{Met: now, WaitUntil: soon}, want: "saved-members"},
		"the others had their time":       {search: Search{Met: ago(RejoinGrace), WaitUntil: soon}, store: whole, stage: Complete},
		"all were tried":                  {search: Search{Met: now, Contacted: true, WaitUntil: soon}, store: whole, stage: Complete},
		"new seeds":                       {search: Search{Met: old, Withheld: true}, want: "seeds"},
		"a survivor has just started":     {search: Search{Resumed: now, WaitUntil: old}, want: "seeds"},
		"its last member may be back":     {search: survivor, want: "majority", stage: Founder},
		"that member was removed":         {search: with(survivor, func(s *Search) { s.LastLost = "left" }), stage: Founder},
		"that loss is old":                {search: with(survivor, func(s *Search) { s.LostAt = ago(RejoinLimit) }), stage: Founder},
		"the survivor has met a member":   {search: with(survivor, func(s *Search) { s.Met = old }), stage: Founder},
		"invited and alone":               {search: synced, store: Store{Unfounded: true}, want: "founding"},
		"invited beside a new store":      {search: synced, store: Store{Unfounded: true, Peers: 1, Fetched: old}, want: "founding"},
		"invited and fetching":            {search: synced, store: Store{Unfounded: true, Peers: 1, Missing: 1}, want: "founding entries"},
		"fetching":                        {search: synced, store: Store{Peers: 2, Missing: 1}, want: "entries"},
		"all stores are partial":          {search: synced, store: Store{Peers: 2, Fetched: now}, stage: Complete},
		"and a seed may have more":        {search: joining, store: Store{Peers: 2, Fetched: now}, want: "entries"},
		"the seeds had their time":        {search: joining, store: Store{Peers: 2, Fetched: ago(SeedWait)}, stage: Complete},
		"the first members run Serf":      {search: joining, store: Store{Fetched: now}, want: "seeds"},
		"new agents with the same key":    {search: Search{Synced: true, Refused: true}, store: Store{Peers: 1, MetPeers: true}, want: "acceptance"},
		"a founder is joined":             {search: synced, store: Store{Stage: Founder, Peers: 1, Missing: 1}, stage: Founder},
		"by a large store":                {search: synced, store: Store{Stage: Founder, Peers: 1, Missing: 1, Behind: true}, want: "entries", stage: Founder},
		"a founder joins":                 {search: joining, store: Store{Stage: Founder, Peers: 1, Missing: 1}, want: "entries"},
		"its site has no name yet":        {search: Search{Synced: true, SiteUnknown: true}, store: whole, want: "site", stage: Complete},
		"the name comes with the members": {search: Search{Synced: true, SiteUnknown: true}, store: Store{Unfounded: true}, want: "founding"},
		"the clock is behind":             {search: synced, store: Store{Lack: ErrClock}, want: "clock"},
		"isolated":                        {search: synced, store: whole, isolated: true, want: "majority", stage: Complete},
		"isolated for long":               {search: synced, store: whole, isolated: true, remaining: true, stage: Complete},
		"stalled, full and in a conflict": {search: synced, store: Store{Stage: Complete, Stall: Slow, Lack: fault, Conflict: fault}, want: "comparison decision space", stage: Complete},
	} {
		c := view.Confidence{Remaining: tt.remaining}
		c.Synced, c.Isolated = tt.search.Complete(now), tt.isolated
		members := []*view.Member{{Name: "failed", Status: view.StatusFailed}, {Name: "left", Status: view.StatusLeft}}
		stage := Waits(now, members, tt.search, tt.store, &c)
		var got []string
		for _, w := range c.Waits() {
			got = append(got, w.Name)
		}
		if strings.Join(got, " ") != tt.want || stage != tt.stage {
			t.Errorf("%s: waits for %q in stage %d, want %q in stage %d", name, got, stage, tt.want, tt.stage)
		}
	}
}
