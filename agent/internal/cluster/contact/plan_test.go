package contact

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

const day = 24 * time.Hour

// scene is an agent whose peers never change. Its contacts fail, except for those that are named.
type scene struct {
	rows             func(*Plan)
	alive            int
	unready          bool
	massStart        bool
	seed             SeedState
	listed           []*view.Member
	answers, refuses string
	takes            time.Duration // each contact
	length           time.Duration
}

// run returns the contacts as NAME@SECOND. News have an exclamation mark.
func (s scene) run(seed uint64) (contacts []string) {
	p := &Plan{RetryInterval: 30 * time.Second, HealInterval: 2 * time.Minute, Rand: rand.New(rand.NewPCG(seed, 1))}
	s.rows(p)
	f := Facts{Members: &view.Snapshot{}, MassStart: s.massStart, Seed: func(string) SeedState { return s.seed }}
	f.Members.Confidence.Synced = !s.unready
	f.Members.Members = slices.Concat(slices.Repeat([]*view.Member{{Status: view.StatusAlive}}, max(s.alive, 1)), s.listed)
	for now := start; !now.IsZero() && now.Sub(start) < s.length; {
		due, next := p.Due(now, f)
		for _, r := range due {
			name := strings.Join(r.Names, "+")
			text := fmt.Sprintf("%s@%d", name, int(now.Sub(start).Seconds()))
			if next = now.Add(s.takes); p.Done(next, r, name == s.answers, name == s.refuses, f) {
				text += "!"
			}
			contacts = append(contacts, text)
		}
		now = next
	}
	return contacts
}

func retry(p *Plan) { p.Retry([]string{"a", "b"}) }

func seed(p *Plan) { p.Keep([]string{"s"}) }

func saved(p *Plan) {
	for name := range strings.SplitSeq("abcdefghij", "") {
		p.Rejoin(name, netip.AddrPort{})
	}
}

func lost(ago time.Duration, names ...string) func(*Plan) {
	return func(p *Plan) {
		for _, name := range names {
			p.Search(name, netip.AddrPort{}, start.Add(-ago), MaxAge)
		}
	}
}

func numbered(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint("n", i))
	}
	return names
}

func TestWhomAndWhen(t *testing.T) {
	t.Parallel()
	const s, batch = time.Second, "a@0 b@0 c@0 d@0 e@0 f@0 g@0 h@0"
	for name, tt := range map[string]struct {
		scene
		end string // of the contacts; all of them if it begins with ^
	}{
		"retry counts one failure in each interval": {scene{rows: retry, unready: true, length: 36 * s}, "^a+b@0! a+b@1 a+b@3 a+b@7 a+b@12 a+b@17 a+b@22 a+b@27 a+b@30! a+b@35"},
		"retry waits for a silent seed":             {scene{rows: retry, unready: true, takes: 10 * s, length: 25 * s}, "^a+b@0! a+b@10 a+b@20"},
		"retry spares a busy seed":                  {scene{rows: retry, unready: true, massStart: true, takes: 10 * s, length: 25 * s}, "^a+b@0! a+b@20"},
		"retry slows down once the agent is ready":  {scene{rows: retry, length: 400 * s}, " a+b@330! a+b@360! a+b@390!"},
		"seeds that have answered are kept":         {scene{rows: retry, answers: "a+b", seed: SeedLost, length: 2 * s}, "^a+b@0 a@1 b@1"},
		"saved members in batches":                  {scene{rows: saved, takes: 5 * s, length: day}, "^" + batch + " i@5 j@5"},
		"one saved member is enough":                {scene{rows: saved, answers: "c", length: day}, "^" + batch},
		"a lost seed":                               {scene{rows: seed, seed: SeedLost, alive: seedShare, length: 20 * s}, "^s@1 s@3 s@7 s@12 s@17"},
		"a seed that stays lost":                    {scene{rows: seed, seed: SeedLost, alive: seedShare, length: 400 * s}, " s@297 s@302 s@332 s@362 s@392"},
		"an agent that is not ready shares nothing": {scene{rows: seed, seed: SeedLost, alive: 1000, unready: true, length: 400 * s}, " s@387 s@392 s@397"},
		"a founder may wait":                        {scene{rows: seed, seed: SeedAwaited, length: 400 * s}, " s@387 s@392 s@397"},
		"a list may change":                         {scene{rows: seed, seed: SeedListed, length: 300 * s}, "^s@120 s@240"},
		"a seed that is a member":                   {scene{rows: seed, seed: SeedPresent, length: day}, "^"},
		"healing is off":                            {scene{rows: func(p *Plan) { p.HealInterval = 0; seed(p); lost(0, "x")(p) }, seed: SeedLost, length: day}, "^"},
		"a move":                                    {scene{rows: func(p *Plan) { saved(p); lost(0, "x")(p); p.Move() }, length: day}, "^"},
	} {
		if got := "^" + strings.Join(tt.run(1), " "); !strings.HasSuffix(got, tt.end) {
			t.Errorf("%s: got %s, want %s", name, got, tt.end)
		}
	}
}

func TestWhichMembersAreSearched(t *testing.T) {
	t.Parallel()
	observe := func(p *Plan, kind event.Type, name string, status view.Status) {
		p.Observe(&event.Member{Kind: kind, Members: []*view.Member{{Name: name, Status: status}}}, start)
	}
	got := scene{
		length: time.Minute,
		listed: []*view.Member{{Name: "failed", Status: view.StatusFailed, DelegateMax: view.GossipVersion}, {Name: "restored", Status: view.StatusFailed}},
		rows: func(p *Plan) {
			lost(0, "back", "failed", "pruned", "restored")(p)
			lost(MaxAge, "old")(p)
			observe(p, event.TypeMemberJoin, "back", view.StatusAlive)
			observe(p, event.TypeMemberReap, "pruned", view.StatusLeft)
			observe(p, event.TypeMemberReap, "reaped", view.StatusFailed)
		},
	}.run(1)
	for i := range got {
		got[i], _, _ = strings.Cut(got[i], "@")
	}
	if slices.Sort(got); fmt.Sprint(slices.Compact(got)) != "[reaped restored]" {
		t.Errorf("got %v", got)
	}
}

// The attempts of all members together do not grow with their number.
func TestAttemptsAreShared(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		scene
		want float64
	}{
		"lost seed of 20":    {scene{rows: seed, seed: SeedLost, alive: 20, length: time.Hour}, seedShare * 171},
		"lost seed of 200":   {scene{rows: seed, seed: SeedLost, alive: 200, length: time.Hour}, seedShare * 171},
		"list of 20":         {scene{rows: seed, seed: SeedListed, alive: 20, length: time.Hour}, 29},
		"list of 200":        {scene{rows: seed, seed: SeedListed, alive: 200, length: time.Hour}, 29},
		"lost a day ago":     {scene{rows: lost(day, "x"), alive: 50, length: 4 * time.Hour}, 9.9},
		"lost long ago":      {scene{rows: lost(19*day, "x"), alive: 5, length: 10 * day}, 40},
		"refuses":            {scene{rows: lost(0, "x"), refuses: "x", alive: 5, length: 20 * time.Hour}, 5 + 20},
		"one in a turn":      {scene{rows: lost(0, numbered(1000)...), alive: 2, length: 10 * time.Minute}, 2 * 60},
		"alone":              {scene{rows: lost(0, "x"), length: time.Hour}, 4 + 120},
		"alone, and refused": {scene{rows: lost(0, "x"), refuses: "x", length: 20 * time.Hour}, 1 + 20},
	} {
		got := 0.0
		for member := range max(tt.alive, 1) {
			got += float64(len(tt.run(uint64(member))))
		}
		if math.Abs(got-tt.want) > 4*math.Sqrt(tt.want) {
			t.Errorf("%s: %v attempts, want about %v", name, got, tt.want)
		}
	}
}

func TestLoneAgentContactsAllInTurn(t *testing.T) {
	t.Parallel()
	got, seen := scene{rows: lost(0, numbered(40)...), length: 50 * time.Second}.run(1), map[string]bool{}
	for _, text := range got[:min(len(got), 40)] {
		name, _, _ := strings.Cut(text, "@")
		seen[name] = true
	}
	if len(seen) != 40 {
		t.Errorf("got %v", got)
	}
}

func TestOnlyANewRefusalIsNews(t *testing.T) {
	t.Parallel()
	var p Plan
	r := &Row{Source: Lost}
	for i, step := range []struct{ refused, want bool }{{true, true}, {true, false}, {false, false}, {true, true}} {
		if got := p.Done(start, r, false, step.refused, Facts{}); got != step.want {
			t.Errorf("step %d: got %v", i, got)
		}
	}
}

func TestLimits(t *testing.T) {
	t.Parallel()
	p := &Plan{HealInterval: time.Minute}
	for i, name := range numbered(maxLost + 10) {
		p.Search(name, netip.AddrPort{}, start.Add(time.Duration(i)), MaxAge)
		p.Keep([]string{name, "n0"})
	}
	if lost, seeds := p.rowsOf(Lost), p.rowsOf(Seed); len(lost) != maxLost || lost[0].Names[0] != "n10" || len(seeds) != maxSeeds || seeds[1].Names[0] != "n1" {
		t.Errorf("%d lost members from %v, and %d seeds", len(lost), lost[0].Names, len(seeds))
	}
}
