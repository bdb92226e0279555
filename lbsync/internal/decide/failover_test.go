package decide_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// merged parses "a/1=failed u.us" as the agent lists it. A priority follows the slash.
func merged(text string) []api.Member {
	list := members(text)
	for i := range list {
		m := &list[i]
		name, priority, ok := strings.Cut(m.Name, "/")
		if m.Name = name; ok {
			m.Tags["svc:web"] += ",p=" + priority
		}
		m.Registered, _ = m.Instances()
		if node, site, ok := strings.Cut(name, "."); ok {
			m.Name, m.Site, m.External = node+"@"+site, site, true
		}
	}
	return list
}

// levels formats servers as "a b/1 c+drain".
func levels(s pool.Service) string {
	words := strings.Fields(set(s))
	for i, srv := range s.Servers {
		if srv.Backup && !srv.Draining() {
			words[i] += fmt.Sprint("/", srv.Level)
		}
	}
	return strings.Join(words, " ")
}

func withFailover(g config.Guard, on bool) []config.Service {
	services := web(g)
	services[0].Spec.Failover = on
	return services
}

func TestFailover(t *testing.T) {
	t.Parallel()
	type step struct {
		at      int // ms
		members string
		want    string
		held    int
	}
	half, two := lax, lax
	half.MaxRemoval, two.MinServers = 0.5, 2
	for name, tt := range map[string]struct {
		guard  config.Guard
		before string // members of the previous run
		off    bool   // this run has no failover
		up     string // for health; empty if the load balancer has no checks
		steps  []step
	}{
		"a failed server becomes a backup at once, and goes after failed_grace": {guard: graceful, before: "a u.us/9", steps: []step{
			{0, "a=failed u.us x.ap/9", "a/1 u.us x.ap/1", 0}, {5000, "a=failed u.us x.ap/9", "a/1 u.us x.ap/1", 0}, {6000, "a=failed u.us x.ap/9", "u.us x.ap/1", 0},
		}},
		"a held server becomes a backup": {guard: two, before: "a b u.us/9", steps: []step{{0, "a=failed b=failed u.us", "a/1 u.us", 1}}},
		"too few local servers":          {guard: lax, before: "a u.us/9", steps: []step{{0, "a/5 u.us x.ap/9", "a/1 u.us x.ap/2", 0}}},
		"the third site":                 {guard: lax, before: "u.us x.ap/9", steps: []step{{0, "u.us=left x.ap", "u.us+drain x.ap", 0}}},
		"the return":                     {guard: lax, before: "a/5 u.us x.ap/9", steps: []step{{0, "a u.us/9 x.ap=left", "a u.us/1 x.ap+drain", 0}}},
		"the old site stays until the local server is up": {guard: lax, before: "x.ap", up: "x.ap+", steps: []step{
			{0, "a u.us/9 x.ap=left", "a u.us/1 x.ap/1", 1}, {1000, "a u.us/9 x.ap=left", "a u.us/1 x.ap/1", 1},
		}},
		"a new backup waits like other servers": {guard: lax, before: "a", steps: []step{{0, "a u.us/9", "a", 0}, {300, "a u.us/9", "a u.us/1", 0}}},
		"backups do not raise max_removal": {guard: half, before: "a b c d u.us/9 v.us/9", steps: []step{
			{0, "a b=failed c=failed d=failed u.us/9 v.us/9", "a b c d u.us/1 v.us/1", 1}, {1000, "a b=failed c=failed d=failed u.us/9 v.us/9", "a d u.us/1 v.us/1", 1},
		}},
		"backups do not count for min_servers": {guard: two, before: "a b u.us/9", steps: []step{{0, "a b=left u.us/9", "a b u.us/1", 1}}},
		"min_servers holds no backup":          {guard: two, before: "a u.us/9", steps: []step{{0, "a u.us=left", "a u.us/1", 0}, {100, "a u.us=left", "a u.us+drain", 0}}},
		"the last site stays if it is unreachable": {guard: lax, before: "u.us v.us", steps: []step{
			{0, "u.us=left v.us=left", "u.us v.us", 2}, {90000, "", "u.us v.us", 2}, {91000, "a", "a u.us+drain v.us+drain", 0},
		}},
		"a site that was dropped during a restart": {guard: graceful, before: "u.us v.us w.us", steps: []step{
			{0, "x.ap", "u.us/1 v.us/1 w.us/1 x.ap", 0}, {5000, "x.ap", "u.us/1 v.us/1 w.us/1 x.ap", 0}, {6000, "x.ap", "x.ap", 0},
		}},
		"only the next site has backups": {guard: lax, before: "a u.us/9", steps: []step{{0, "a u.us/9 x.ap/10 y.sa/11", "a u.us/1", 0}, {300, "a u.us/9 x.ap/10 y.sa/11", "a u.us/1", 0}}},
		"a later site gives way to an earlier one": {guard: lax, before: "a x.ap/10 y.sa/11", steps: []step{
			{0, "a x.ap/10 y.sa/11", "a x.ap/1", 0}, {1, "a u.us/9 x.ap/10 y.sa/11", "a x.ap/1", 0}, {400, "a u.us/9 x.ap/10 y.sa/11", "a u.us/1 x.ap+drain", 0},
		}},
		"failover is turned off": {guard: lax, before: "a/5 u.us", off: true, steps: []step{{0, "a", "a", 0}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := decide.New(withFailover(tt.guard, true), nil)
			d.Step(start.Add(-time.Hour), decide.View{Members: merged(tt.before)}, true)
			saved, err := json.Marshal(d.Kept("web"))
			in := decide.Initial{Known: true}
			if err != nil || json.Unmarshal(saved, &in.Last) != nil {
				t.Fatalf("%s: %v", saved, err)
			}
			d = decide.New(withFailover(tt.guard, !tt.off), map[string]decide.Initial{"web": in})
			for _, s := range tt.steps {
				view := decide.View{Members: merged(s.members)}
				if tt.up != "" {
					view.Facts = map[string]decide.Facts{"web": health(tt.up)}
				}
				st, _ := d.Step(start.Add(time.Duration(s.at)*time.Millisecond), view, false)
				if got := levels(st[0].Service); got != s.want || len(st[0].Held) != s.held {
					t.Fatalf("at %d: got %q and held %v, want %q and %d held", s.at, got, st[0].Held, s.want, s.held)
				}
			}
		})
	}
}

func TestDroppedSiteLeavesNoLevel(t *testing.T) {
	t.Parallel()
	d := decide.New(withFailover(lax, true), nil)
	d.Step(start, decide.View{Members: merged("a/5 u.us x.ap/9")}, true)
	st, _ := d.Step(start, decide.View{Members: merged("a u.us/9 x.ap=left")}, true)
	if got := st[0].Service; levels(got) != "a u.us/1 x.ap+drain" || got.Levels() != 2 {
		t.Errorf("got %+v", got.Servers)
	}
}

func TestFailoverStatus(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		members     string
		noSites     bool
		status      string
		member, why string
	}{
		{"a u.us/9", false, "{ 1 }", "u@us", "it is a backup, and a better priority serves; the local site has the traffic"},
		{"a/5 u.us v.us", false, "{us 2 }", "a", "site us has the traffic"},
		{"a u.us=left", false, "web has no failover rule", "u.us", "the failover rule does not use its site now"},
		{"a", true, "the agent runs Serf", "a", "offers the service"},
	} {
		d := decide.New(withFailover(lax, true), nil)
		view := decide.View{Members: merged(tt.members), NoSites: tt.noSites, Facts: map[string]decide.Facts{"web": health("a+ u.us+")}}
		d.Step(start, view, true)
		st, _ := d.Step(start, view, true)
		why, _ := d.Why("web", tt.member)
		if got := fmt.Sprint(*st[0].Failover); !strings.Contains(got, tt.status) || !strings.Contains(why.Rule, tt.why) {
			t.Errorf("%s: got %s and %q", tt.members, got, why.Rule)
		}
	}
}

func TestFailoverWithoutSitesHasNoWarning(t *testing.T) {
	t.Parallel()
	st, _ := decide.New(withFailover(lax, true), nil).Step(start, decide.View{Members: merged("a"), Unnamed: true}, true)
	if got := st[0].Failover.Warning; got != "" {
		t.Errorf("got %q", got)
	}
}

func TestGuardsForOtherSites(t *testing.T) {
	t.Parallel()
	on := []setting{failsOver}
	runScenarios(t, map[string]scenario{
		"distrust keeps a backup that has only vanished": {with: on, before: "a u.us/9 v.us/9", moments: []moment{
			{members: "a v.us/9=left", distrust: true, want: "a u.us/1 v.us+drain"},
			{members: "a", want: "a"},
			{members: "a", distrust: true, want: "a"},
		}},
		"distrust brings no backup back": {with: on, before: "a u.us/9", moments: []moment{
			{members: "a", up: "a+ u.us+", want: "a"},
			{members: "a", up: "a+ u.us+", distrust: true, want: "a"},
		}},
		"a hold brings no backup back": {with: on, before: "a u.us/9", moments: []moment{
			{members: "a", up: "a+ u.us+", want: "a"},
			{members: "a", up: "a+ u.us+", orders: onHold, want: "a"},
		}},
		"allow_empty lets the last site go": {with: []setting{failsOver, allowEmpty}, before: "u.us", moments: []moment{
			{members: "u.us=left", want: "u.us+drain"},
		}},
		"a site with another server is believed": {with: on, before: "u.us v.us", moments: []moment{
			{members: "u.us v.us=left", want: "u.us v.us+drain"},
		}},
		"the last site is believed if it drains": {with: on, before: "u.us v.us", moments: []moment{
			{members: "u.us+drain v.us+drain", want: "u.us v.us+drain", held: "u.us:min_servers"},
		}},
		"the last site stays if it vanishes": {with: on, before: "u.us v.us", moments: []moment{
			{members: "x=withdrawn", want: "u.us v.us", held: "u.us:view v.us:view"},
		}},
		"local members that leave are believed": {with: on, before: "a b", moments: []moment{
			{members: "a=left b=left", want: "a b+drain", held: "a:min_servers"},
		}},
		"a site that has gone holds no local server": {with: on, before: "a b u.us/9", moments: []moment{
			{members: "a b u.us/9=left", up: "a+ b+ u.us+", want: "a b u.us+drain"},
			{members: "a=failed b=failed u.us/9=left", up: "a+ b- u.us+", want: "a u.us+drain", held: "a:min_servers"},
		}},
		"a switch does not wait": {with: on, waits: true, before: "a u.us/9", moments: []moment{
			{members: "a=left u.us", want: "a+drain u.us"},
			{members: "a=left u.us v.us", up: "a+ u.us+", want: "a+drain u.us", wake: 300 * ms},
		}},
	})
}

func TestSitesAreNotKeptWithoutFailover(t *testing.T) {
	t.Parallel()
	d := decide.New(withFailover(lax, true), nil)
	d.Step(start, decide.View{Members: merged("u.us v.us")}, true)

	st, _ := restart(t, d, web(lax)).Step(start, decide.View{}, true)
	if got := set(st[0].Service); got != "u.us" || st[0].Failover != nil {
		t.Errorf("got %q and the status %+v, want only the last server", got, st[0].Failover)
	}
}
