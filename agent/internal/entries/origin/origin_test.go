package origin

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestStart(t *testing.T) {
	t.Parallel()
	a, b := []byte("key a"), []byte("key b")
	shared := func(r Record) Record { r.Shared = true; return r }
	for name, tt := range map[string]struct {
		saved, settings Record
		want            Doubt
	}{
		"never had a peer":  {Settings("x", nil), Settings("x", nil), None},
		"restart":           {shared(Settings("x", nil)), Settings("x", nil), Restarted},
		"one key in common": {shared(Settings("", [][]byte{a, b})), Settings("", [][]byte{b}), Restarted},
		"other key":         {Settings("", [][]byte{a}), Settings("", [][]byte{b}), Renamed},
		"first key":         {Settings("", nil), Settings("", [][]byte{b}), Renamed},
		"other name":        {Settings("x", nil), Settings("y", nil), Renamed},
	} {
		g := Start(tt.saved, tt.settings, true)
		again := Start(g.Record(tt.settings), tt.settings, true)
		if g.Doubt() != tt.want || again.Doubt() != tt.want {
			t.Errorf("%s: got %d, and %d after a restart, want %d", name, g.Doubt(), again.Doubt(), tt.want)
		}
		if data, _ := json.Marshal(g.Record(tt.settings)); strings.Contains(string(data), "key a") {
			t.Errorf("%s: the record has a key: %s", name, data)
		}
	}
}

func TestOpen(t *testing.T) {
	t.Parallel()
	seeds := func(name, seed string) Record { return Settings(name, nil).WithSeeds([]string{seed}) }
	home, named, seeded := seeds("x", "a"), seeds("y", "a"), seeds("x", "b")
	for name, tt := range map[string]struct {
		runs []Record // run i starts with the version i+1
		want uint64
	}{
		"same settings":   {[]Record{home, home}, 2},
		"new name":        {[]Record{named, named, named}, 1},
		"new seeds":       {[]Record{home, seeded, seeded}, 2},
		"a third cluster": {[]Record{named, seeded}, 2},
		"back in between": {[]Record{named, home, named}, 3},
	} {
		saved, got := home, uint64(0)
		saved.Shared = true
		for i, settings := range tt.runs {
			g := Start(saved, settings, true)
			got, saved = g.Open(settings, uint64(i+1)), g.Record(settings)
		}
		if got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}

// After a leave, the saved members of the next run may be those of another cluster.
func TestMembersProveNothingAfterLeave(t *testing.T) {
	t.Parallel()
	for _, left := range []bool{false, true} {
		g := Start(Record{Shared: true}, Record{}, !left)
		g = Start(g.Record(Record{}), Record{}, true)
		if g.Recognise(2, 4); g.Doubt() == None {
			t.Error("half of the members are enough")
		}
		if g.Recognise(3, 4); (g.Doubt() != None) != left {
			t.Errorf("left %t: got %d", left, g.Doubt())
		}
	}
}

// Of two agents, at most one yields, and never to an agent on probation.
func TestMeetIsConsistent(t *testing.T) {
	t.Parallel()
	var claims []Claim
	for bits := range 3 << 5 {
		c := Claim{Doubt: Doubt(bits >> 5), Shared: bits&1 != 0, Loading: bits&2 != 0, Established: bits&4 != 0}
		c.Newcomer = bits&16 != 0 && c.Doubt == Renamed && !c.Shared
		if bits&8 != 0 || c.Doubt != None {
			c.IDs = []string{"id"}
		}
		claims = append(claims, c)
	}
	for _, a := range claims {
		for _, b := range claims {
			ab, ba := meet(a, b, false, true), meet(b, a, false, true)
			if ab == Yield && (ba != Share || b.Doubt != None) || (ab == Stranger) != (ba == Stranger) || meet(a, b, true, true) == Yield {
				t.Errorf("%+v and %+v: got %d and %d", a, b, ab, ba)
			}
		}
	}
}

func TestRenamedMeetsClusterWithoutEntries(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		mine, theirs Claim
		want         Verdict
	}{
		"it has other seeds":        {want: Yield},
		"it has this agent's seeds": {theirs: Claim{Seeking: true}, want: Share},
		"this agent is new there":   {mine: Claim{Inherited: true}, want: Yield},
		"this agent was part of it": {mine: Claim{Inherited: true, Established: true}, want: Share},
	} {
		tt.mine.IDs, tt.mine.Doubt, tt.theirs.Established = []string{"1"}, Renamed, true
		if got := meet(tt.mine, tt.theirs, false, true); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}

func TestStoreThatWasNeverShared(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		company, loading, shared, familiar, left bool
		want                                     Verdict
	}{
		"this agent is alone, too": {want: Yield},
		"alone after a leave":      {left: true, want: Yield},
		"others may be related":    {loading: true, want: Later},
		"others are related":       {company: true, want: Home},
		"it was shared":            {company: true, shared: true, want: Yield},
		"same seeds and members":   {familiar: true, want: Home},
		"familiar after a leave":   {familiar: true, left: true, want: Yield},
		"familiar, but loading":    {familiar: true, loading: true, want: Later},
		"familiar, but shared":     {familiar: true, shared: true, want: Yield},
	} {
		g := Start(Record{Shared: true}, Record{}, !tt.left)
		mine := Claim{IDs: []string{"1"}, Doubt: Restarted, Shared: true, Loading: tt.loading, Familiar: tt.familiar}
		if tt.company {
			g.Meet(time.Now(), "old", mine, mine, true, true)
		}
		if got := g.Meet(time.Now(), "new", mine, Claim{IDs: []string{"2"}, Shared: tt.shared}, false, true); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}

func TestEqualStrangers(t *testing.T) {
	t.Parallel()
	now := time.Now()
	claim := func(id string) Claim { return Claim{IDs: []string{id}, Doubt: Restarted, Shared: true} }
	for _, ids := range [][2]string{{"1", "2"}, {"2", "1"}} {
		g := Start(Record{Shared: true}, Record{}, false)
		g.Meet(now, "other", claim(ids[0]), claim(ids[1]), false, true)
		for _, wait := range []time.Duration{time.Second, time.Hour} {
			g.Tick(now.Add(wait), ids[0], func(string) bool { return true })
			if want := ids[0] == "1" && wait == time.Hour; (g.Doubt() == None) != want {
				t.Errorf("ID %s after %v: got %d", ids[0], wait, g.Doubt())
			}
		}
	}
}

func TestRenamedStrangerLosesATie(t *testing.T) {
	t.Parallel()
	for _, ids := range [][2]string{{"1", "2"}, {"2", "1"}} {
		kept, renamed := Start(Record{Shared: true}, Record{}, true), Start(Record{Shared: true, Name: "x"}, Record{}, true)
		a, b := Claim{IDs: ids[:1], Doubt: Restarted, Shared: true}, Claim{IDs: ids[1:], Doubt: Renamed, Shared: true}
		kept.Meet(time.Now(), "b", a, b, false, true)
		renamed.Meet(time.Now(), "a", b, a, false, true)
		if kept.Outnumbered(ids[0]) || !renamed.Outnumbered(ids[1]) {
			t.Errorf("IDs %v: the renamed store prevails", ids)
		}
	}
}

// A host that never had a peer merges with its seeds after a new name, and makes none of them yield.
func TestNewcomer(t *testing.T) {
	t.Parallel()
	g := Start(Record{Unmet: []string{"seed"}}, Settings("x", nil), false)
	if len(g.Awaited([]string{"seed"})) != 1 {
		t.Fatal("the seed is not awaited")
	}
	g.Arrive()
	mine := Claim{IDs: []string{"1"}, Doubt: g.Doubt(), Newcomer: g.Newcomer()}
	for _, doubt := range []Doubt{None, Restarted, Renamed} {
		theirs := Claim{IDs: []string{"2"}, Doubt: doubt, Shared: true}
		if ab, ba := meet(mine, theirs, false, true), meet(theirs, mine, false, true); ab != Share || ba != Share {
			t.Errorf("doubt %d: got %d and %d", doubt, ab, ba)
		}
	}
}

func TestAwaited(t *testing.T) {
	t.Parallel()
	saved := Record{Shared: true, Unmet: []string{"a", "b"}}
	for name, tt := range map[string]struct {
		settings    Record
		seeds, want []string
	}{
		"same seeds":     {Record{}, []string{"a", "b", "met"}, []string{"a", "b"}},
		"one is removed": {Record{}, []string{"b", "new"}, []string{"b"}},
		"other name":     {Settings("y", nil), []string{"a", "b"}, nil},
	} {
		g := Start(saved, tt.settings, true)
		if got := g.Awaited(tt.seeds); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
