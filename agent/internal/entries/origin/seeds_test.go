package origin

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestFollow(t *testing.T) {
	t.Parallel()
	rooted, unrooted := Claim{Rooted: true}, Claim{}
	stranger, seeking := &Claim{}, &Claim{Seeking: true}
	for name, tt := range map[string]struct {
		seeds, unmet string // the last run had the seeds "a b"
		renamed      bool
		members      map[string]*Claim // by seed; nil has another store
		leads        Leads
		stranger     *Claim
		home         bool
	}{
		"all seeds have the store":        {seeds: "a b", members: map[string]*Claim{"a": &rooted, "b": &unrooted}, home: true},
		"they may have moved, too":        {seeds: "a b", members: map[string]*Claim{"a": &unrooted, "b": &unrooted}},
		"one has another store":           {seeds: "a b", members: map[string]*Claim{"a": &rooted, "b": nil}, stranger: seeking},
		"one may lead elsewhere":          {seeds: "a b", members: map[string]*Claim{"a": &rooted}, leads: Leads{Unknown: true}, stranger: seeking},
		"one is down":                     {seeds: "a b", members: map[string]*Claim{"a": &rooted}, leads: Leads{Down: true}},
		"one is down, a stranger waits":   {seeds: "a b", members: map[string]*Claim{"a": &rooted}, leads: Leads{Down: true}, stranger: stranger, home: true},
		"all are down":                    {seeds: "a b", leads: Leads{Down: true}, stranger: stranger},
		"the stranger has them, too":      {seeds: "a b", leads: Leads{Down: true}, stranger: seeking, home: true},
		"one more seed":                   {seeds: "a b c", leads: Leads{Down: true}, stranger: seeking, home: true},
		"one seed less":                   {seeds: "a", leads: Leads{Down: true}, stranger: seeking, home: true},
		"a seed is replaced":              {seeds: "a c", members: map[string]*Claim{"a": &rooted}, leads: Leads{Down: true}, stranger: seeking},
		"new seeds have the store":        {seeds: "c", members: map[string]*Claim{"c": &rooted}, stranger: stranger},
		"an added seed has another store": {seeds: "a b c", members: map[string]*Claim{"a": &rooted, "b": &rooted, "c": nil}, stranger: stranger},
		"and has the old seeds":           {seeds: "a b c", members: map[string]*Claim{"a": &rooted, "b": &rooted, "c": nil}, stranger: seeking, home: true},
		"an added seed has the store":     {seeds: "a b c", members: map[string]*Claim{"a": &rooted, "b": &rooted, "c": &unrooted}, home: true},
		"it has got it only now":          {seeds: "a b c", members: map[string]*Claim{"a": &rooted, "b": &rooted, "c": {Inherited: true}}},
		"renamed":                         {seeds: "a b", renamed: true, members: map[string]*Claim{"a": &rooted, "b": &rooted}, stranger: stranger},
		"renamed, one is down":            {seeds: "a b", renamed: true, members: map[string]*Claim{"a": &rooted}, leads: Leads{Down: true}, stranger: stranger},
		"renamed and sought":              {seeds: "a b", renamed: true, leads: Leads{Down: true}, stranger: seeking, home: true},
		"renamed, one more seed":          {seeds: "a b c", renamed: true, leads: Leads{Down: true}, stranger: seeking},
		"renamed, seeds of both":          {seeds: "a b", unmet: "b", renamed: true, leads: Leads{Down: true}, stranger: seeking},
	} {
		saved, seeds := Record{Shared: true}.WithSeeds([]string{"a", "b"}), strings.Fields(tt.seeds)
		saved.Unmet = strings.Fields(tt.unmet)
		settings := Record{}.WithSeeds(seeds)
		if tt.renamed {
			settings.Name = "x"
		}
		g := Start(saved, settings, false)
		mine := Claim{IDs: []string{"1"}, Doubt: g.Doubt(), Shared: true}
		for member, claim := range tt.members {
			theirs := Claim{IDs: []string{"2"}, Doubt: g.Doubt(), Shared: true}
			if claim != nil {
				theirs.IDs, theirs.Rooted, theirs.Inherited = mine.IDs, claim.Rooted, claim.Inherited
			}
			g.Meet(time.Now(), member, mine, theirs, claim != nil, true)
			tt.leads.Members = append(tt.leads.Members, member)
		}
		for _, w := range g.Witnesses(settings, seeds) {
			leads := tt.leads
			leads.Members = slices.DeleteFunc(slices.Clone(leads.Members), func(member string) bool { return !slices.Contains(w.Seeds, member) })
			g.Follow(settings, w, leads, tt.stranger)
		}
		if (g.Doubt() == None) != tt.home {
			t.Errorf("%s: got the doubt %d", name, g.Doubt())
		}
	}
}

// Once all seeds have had the store under the new name, the next start is no renaming.
func TestRestartAfterRenaming(t *testing.T) {
	t.Parallel()
	settings := Record{Name: "x"}.WithSeeds([]string{"new", "old"})
	for down, want := range map[bool]Doubt{false: Restarted, true: Renamed} {
		g := Start(Record{Shared: true}.WithSeeds([]string{"old"}), settings, true)
		claim := Claim{IDs: []string{"1"}, Doubt: Renamed, Shared: true}
		g.Meet(time.Now(), "m", claim, claim, true, true)
		g.Follow(settings, Witnesses{}, Leads{Members: []string{"m"}, Down: down}, nil)
		if next := Start(g.Record(settings), settings, true); g.Doubt() != Renamed || next.Doubt() != want {
			t.Errorf("down %t: got the doubt %d, and then %d", down, g.Doubt(), next.Doubt())
		}
	}
}

func TestSeeks(t *testing.T) {
	t.Parallel()
	seeds := []string{"exec=list -token secret", "met", "unmet"}
	saved := Record{Shared: true, Unmet: []string{"unmet"}}.WithSeeds(seeds)
	seeds = append(seeds, "added")
	g := Start(saved, Record{}.WithSeeds(seeds), false)
	question := Claim{Seeds: g.Seek(Record{}.WithSeeds(seeds), seeds)}
	if strings.Contains(strings.Join(question.Seeds, " "), "secret") {
		t.Errorf("the question has the text of a seed: %v", question.Seeds)
	}
	for seed, want := range map[string]bool{"met": true, "unmet": false, "added": false, "other": false} {
		if got := (Record{}).WithSeeds([]string{seed}).Seeks(question); got != want {
			t.Errorf("%s: got %t", seed, got)
		}
	}
}

func TestRenamedWith(t *testing.T) {
	t.Parallel()
	start := func(former string) *Guard {
		return new(Start(Record{Shared: true, Name: former}, Record{Name: "x"}, true))
	}
	other := start("a")
	other.End()
	if !start("a").RenamedWith(Claim{Former: other.Former()}) || start("b").RenamedWith(Claim{Former: other.Former()}) {
		t.Error("the former name is not compared")
	}
	if other.Replaced(); start("a").RenamedWith(Claim{Former: other.Former()}) {
		t.Error("a host that has moved still has the former name")
	}
}

func TestReclaim(t *testing.T) {
	t.Parallel()
	stopped := time.Now()
	for name, tt := range map[string]struct {
		stranger Claim
		home     bool
	}{
		"formed meanwhile":   {Claim{IDs: []string{NewID(stopped.Add(time.Second), 1)}, Seeking: true}, true},
		"with other seeds":   {Claim{IDs: []string{NewID(stopped.Add(time.Second), 1)}}, false},
		"older":              {Claim{IDs: []string{NewID(stopped.Add(-time.Second), 1)}, Seeking: true}, false},
		"an earlier release": {Claim{IDs: []string{"unknown"}, Seeking: true}, false},
	} {
		g := Start(Record{Shared: true}, Record{}, false)
		g.Away(stopped)
		g = Start(g.Record(Record{}), Record{}, false)
		g.Away(stopped.Add(time.Hour)) // a later start on probation
		if g.Reclaim(tt.stranger); (g.Doubt() == None) != tt.home {
			t.Errorf("%s: got the doubt %d", name, g.Doubt())
		}
	}
}
