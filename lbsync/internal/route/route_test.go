package route

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

var (
	domains = []string{"example.com", "example.org"}
	rules   = Rules{Domains: domains}
	fresh   = Table{}.Resume(Numbers{})
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"/": "example.com", "/a/": "example.com/a", "A.Example.org/B": "a.example.org/B", "/a.b_c~d-e": "example.com/a.b_c~d-e",
		"": "", "a.b.example.com": "", "myexample.com": "", "*.example.com": "", "example.com:80": "", ".example.com": "",
		"\u212a.example.com": "", "//": "", "/a//b": "", "/a/../b": "", "/.a": "", "/a%20": "", "/a;b": "", "/a\n": "",
		"/" + strings.Repeat("a", 188): "example.com/" + strings.Repeat("a", 188), "/" + strings.Repeat("a", 189): "",
	} {
		if got, err := Parse(text, domains); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
}

// member returns a member with instances in the form "NAME TAG...".
func member(status string, instances ...string) api.Member {
	m := api.Member{Status: status}
	for _, text := range instances {
		words := strings.Fields(text)
		m.Registered = append(m.Registered, service.Instance{ID: words[0], Name: words[0], Port: 80, Tags: words[1:]})
	}
	return m
}

func entry(route, owner string) api.Entry {
	return api.Entry{Key: Prefix + route, Value: []byte(owner)}
}

func TestFindings(t *testing.T) {
	alive, failed := api.StatusAlive, api.StatusFailed
	for name, c := range map[string]struct {
		members []api.Member
		entries []api.Entry
		want    []Kind
	}{
		"first claim":      {[]api.Member{member(alive, "a route=/")}, nil, []Kind{Free}},
		"dead host":        {[]api.Member{member(failed, "a route=/ route=x")}, nil, nil},
		"dead rival":       {[]api.Member{member(alive, "a route=/"), member(failed, "b route=/")}, nil, []Kind{Free}},
		"two first claims": {[]api.Member{member(alive, "a route=/", "b urlprefix-/")}, nil, []Kind{Conflict}},
		"owner and rival":  {[]api.Member{member(alive, "a route=/", "b route=/")}, []api.Entry{entry("example.com", "b\n")}, []Kind{Taken}},
		"invalid name":     {[]api.Member{member(alive, "a@b route=/")}, nil, []Kind{RefusedTag}},
		"misspelled key":   {nil, []api.Entry{entry("example.com/a/", "a"), entry("other.test", "a")}, []Kind{RefusedKey}},
	} {
		_, findings := fresh.Find(rules, c.members, c.entries)
		var got []Kind
		for _, f := range findings {
			got = append(got, f.Kind)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %+v", name, findings)
		}
	}
}

// Each side of a partition writes its own owner. The entry that remains decides for both.
func TestTablesAgreeAfterAPartition(t *testing.T) {
	a, b := member(api.StatusAlive, "a route=/"), member(api.StatusAlive, "b route=/")
	left, _ := fresh.Find(rules, []api.Member{a}, []api.Entry{entry("example.com", "a")})
	right, _ := fresh.Find(rules, []api.Member{b}, []api.Entry{entry("example.com", "b")})
	for _, side := range []Table{left, right} {
		next, findings := side.Find(rules, []api.Member{a, b}, []api.Entry{entry("example.com", "b")})
		if next.Owners["example.com"] != "b" || len(findings) != 1 || findings[0].Kind != Taken {
			t.Errorf("got %+v, %+v", next, findings)
		}
	}
}

func TestOnlySomeInstancesMakeAPart(t *testing.T) {
	members := []api.Member{member(api.StatusAlive, "a route=/ route=/x"), member(api.StatusAlive, "a urlprefix-/ route=/")}
	next, _ := fresh.Find(rules, members, nil)
	want := []Claim{{"a", "example.com", 1, nil}, {"a", "example.com/x", 2, []string{"route=/x"}}}
	if !reflect.DeepEqual(next.Claims, want) {
		t.Errorf("got %+v", next.Claims)
	}
}

func TestNumbersAreNeverUsedAgain(t *testing.T) {
	table, reloads := fresh, 0
	for n := range 2 * Spare {
		next, _ := table.Find(rules, []api.Member{member(api.StatusAlive, fmt.Sprintf("s%d route=/", n%2))}, nil)
		if next.Claims[0].Number != n+1 || !slices.Contains(next.Backends, n+1) || len(next.Backends) > Spare+1 {
			t.Fatalf("step %d: got %+v", n, next)
		}
		if !slices.Equal(next.Backends, table.Backends) {
			reloads++
		}
		table = next
	}
	if reloads != 1 {
		t.Errorf("%d reloads", reloads)
	}
}

func TestAFloodTakesNoRouteAway(t *testing.T) {
	first := member(api.StatusAlive, "z route=z.example.com")
	table, _ := fresh.Find(rules, []api.Member{first}, nil)
	for _, width := range []int{4, 60} { // too many, and too long for the announcement
		members := []api.Member{first}
		for n := range MaxClaims + 5 {
			members = append(members, member(api.StatusAlive, fmt.Sprintf("%0*d route=/%[2]d", width, n)))
		}
		next, findings := table.Find(rules, members, nil)

		var names []string
		for _, c := range next.Claims {
			names = append(names, c.Service)
		}
		announced, _ := json.Marshal(names)
		refused := slices.DeleteFunc(findings, func(f Finding) bool { return f.Kind != OverLimit })
		if len(names) > MaxClaims || len(announced) > 49<<10 || !slices.Contains(names, "z") || len(names)+len(refused) != len(members) {
			t.Errorf("%d claims in %d bytes, %d refused", len(names), len(announced), len(refused))
		}
	}
}

func TestResume(t *testing.T) {
	const spares = "backend routes\nbackend routes:1\nbackend routes:2\nbackend web:9\n server a\n"
	saved := Table{Known: true, Backends: []int{1, 2}, Next: 2}
	for name, c := range map[string]struct {
		table            Table
		backends, routes string
		lost             bool
		next             int
	}{
		"after init":    {Table{}, spares, "", false, 1},
		"saved":         {saved, spares, "a/ routes:1\n", false, 2},
		"lost":          {Table{}, spares, "a/ routes:1\n", true, 3},
		"lost with map": {Table{}, "backend routes:7\n server a\nbackend routes:8\n", "", true, 9},
		"from a backup": {saved, spares, "a/ routes:2\n", true, 3},
	} {
		var files Numbers
		files.Scan("routes", c.backends, c.routes)
		if got := c.table.Resume(files); got.Lost != c.lost || got.Next != c.next || !slices.Contains(got.Backends, c.next) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

// Routes and owners become words in files and commands.
func FuzzTagsAndEntries(f *testing.F) {
	f.Add("api", "route=shop.example.com/api", "shop.example.com/api", "api")
	f.Add("a b", "urlprefix-/a strip=/a", "/a", "a\nb")
	f.Add("a", "route=/a\x00;#", "example.com/a b", "")
	safeRoute := regexp.MustCompile(`^([a-z0-9-]+\.)?example\.(com|org)(/[\w~-][\w.~-]*)*$`)
	f.Fuzz(func(t *testing.T, name, tag, key, value string) {
		m := api.Member{Status: api.StatusAlive, Registered: []service.Instance{{ID: name, Name: name, Tags: []string{tag}}}}
		entries := []api.Entry{entry(key, value)}
		next, _ := fresh.Find(rules, []api.Member{m}, entries)
		for _, c := range next.Claims {
			if again, _ := Parse(c.Route, domains); again != c.Route || !safeRoute.MatchString(c.Route) || !namePattern.MatchString(c.Service) {
				t.Errorf("got %+v", c)
			}
		}
		for route, owner := range next.Owners {
			if !safeRoute.MatchString(route) || len(route) > MaxLength || (owner != "" && !namePattern.MatchString(owner)) {
				t.Errorf("got %q for %q", owner, route)
			}
		}
		if again, _ := next.Find(rules, []api.Member{m}, entries); !again.Equal(next) {
			t.Errorf("the table has changed from %+v to %+v", next, again)
		}
	})
}
