package access

import (
	"maps"
	"slices"
	"testing"
)

func TestScope(t *testing.T) {
	t.Parallel()
	c := Caller{Level: Write, Scope: &Scope{Keys: []string{"app/"}, Services: []string{"web", "db-*"}, Events: []string{All}}}
	for _, tc := range []struct {
		action    Action
		kind      Kind
		name      string
		all, some bool
	}{
		{Change, Entries, "app/a", true, true}, {Change, Entries, "app/", true, true}, {Change, Entries, "app", false, true},
		{See, Entries, "", false, true}, {See, Entries, "apple", false, false}, {See, Records, "app/", false, false},
		{Change, Services, "web", true, true}, {See, Services, "web-2", false, false}, {See, Services, "WEB", true, true},
		{Change, Checks, "db-1", true, true}, {Change, Services, "", false, true},
		{See, Events, "", true, true}, {Change, Events, "a", false, false}, // a scope does not raise the level
		{See, Members, "", true, true}, {Change, Tags, "", false, false}, {Change, Scripts, "web", false, false},
	} {
		all, some := Allow(c, tc.action, tc.kind, tc.name), AllowSome(c, tc.action, tc.kind, tc.name)
		if (all == nil) != tc.all || (some == nil) != tc.some {
			t.Errorf("%+v: got %v and %v", tc, all, some)
		}
	}
	if c.Scope = (&Scope{Keys: []string{All}}); AllowSome(c, See, Services, "") == nil || Allow(c, Change, Entries, "") != nil {
		t.Error("a scope with all keys must allow these, and no service")
	}
}

func TestScopeWithOneKey(t *testing.T) {
	t.Parallel()
	c := Caller{Level: Write, Scope: &Scope{Keys: []string{"app/"}, ExactKeys: []string{"release/web"}}}
	for key, want := range map[string][3]bool{ // the key, some below it, all below it
		"release/web": {true, true, false}, "release/": {false, true, false}, "": {false, true, false},
		"release/webshop": {}, "release/web/x": {}, "release/WEB": {}, "app/": {true, true, true},
	} {
		got := [3]bool{Allow(c, Change, Entries, key) == nil, AllowSome(c, Change, Entries, key) == nil, AllowAll(c, Change, Entries, key) == nil}
		if got != want {
			t.Errorf("%q: got %v, want %v", key, got, want)
		}
	}
}

// Each list of a scope opens only its own kinds. The kinds of a whole host or cluster stay closed.
func TestKindsOfAScope(t *testing.T) {
	t.Parallel()
	all := []string{All}
	byKey := []Kind{Entries, Values, Handlers, Deleted}
	byService := []Kind{Services, Checks, Outputs, ExternalServices, Failover}
	for _, tt := range []struct {
		scope Scope
		open  []Kind
	}{
		{Scope{}, nil},
		{Scope{Keys: all}, byKey},
		{Scope{ExactKeys: []string{"a"}}, byKey},
		{Scope{Services: all}, byService},
		{Scope{Events: all}, []Kind{Events}},
		{Scope{Keys: all, Services: []string{"a*"}}, slices.Concat(byKey, byService)},
		{Scope{Keys: []string{"b"}, Services: all}, byService},
		{Scope{Keys: all, Services: all}, slices.Concat(byKey, byService, []Kind{Externals})},
	} {
		for kind, actions := range lowestLevels {
			for action := range actions {
				want := slices.Contains(tt.open, kind) || (action == See && kind == Members) || kind == Balancers
				err := Allow(Caller{Level: Operate, Scope: &tt.scope}, action, kind, "a")
				if (err == nil) != want {
					t.Errorf("%s %s with %s: got %v", action, kind, &tt.scope, err)
				}
			}
		}
	}
}

func TestNamesOfServicesAndEventsInAScope(t *testing.T) {
	t.Parallel()
	patterns := []string{"Web", "db-*"}
	c := Caller{Level: Operate, Scope: &Scope{Services: patterns, Events: patterns}}
	for _, tt := range []struct {
		kind           Kind
		name           string
		one, some, all bool
	}{
		{Services, "wEB", true, true, false},
		{Services, "we", false, true, false},
		{Services, "DB-", true, true, true},
		{Services, "db", false, true, false},
		{Services, "my-db-1", false, false, false},
		{Events, "Web", true, true, false},
		{Events, "web", false, false, false}, // only services ignore case
		{Events, "db-1", true, true, true},
		{Events, "", false, true, false},
	} {
		one := Allow(c, Change, tt.kind, tt.name) == nil
		some := AllowSome(c, Change, tt.kind, tt.name) == nil
		all := AllowAll(c, Change, tt.kind, tt.name) == nil
		if one != tt.one || some != tt.some || all != tt.all {
			t.Errorf("%+v: got %t, %t, %t", tt, one, some, all)
		}
	}
}

func TestPatternsCoverAServiceOrPartOfAPrefix(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{
		"web": true, "WEB": true, "db-1": true, "we": false, "web-2": false, "db": false,
		"*": true, "we*": true, "db-1*": true, "web-*": false,
	} {
		if got := Covers([]string{"web", "db-*"}, name); got != want {
			t.Errorf("%q: got %t", name, got)
		}
	}
}

func TestOnlyTheExactKeyOfAReleaseAllowsDeploys(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		scope *Scope
		want  bool
	}{
		{&Scope{ExactKeys: []string{"deploy/web/release"}}, true},
		{&Scope{ExactKeys: []string{"deploy/db/release"}}, false},
		{&Scope{Keys: []string{"deploy/web/release", All}}, false},
		{nil, false},
	} {
		if got := tt.scope.Deploys("web"); got != tt.want {
			t.Errorf("%q: got %t", tt.scope, got)
		}
	}
}

func TestWildcardIsValidOnlyAtTheEndOfAName(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		scope Scope
		valid bool
	}{
		{Scope{Keys: []string{All}, Services: []string{All}, Events: []string{All}}, true},
		{Scope{Services: []string{"db-*"}, Events: []string{"deploy*"}}, true},
		{Scope{Keys: []string{"a*/"}, ExactKeys: []string{"a*b"}}, true}, // part of the key
		{Scope{ExactKeys: []string{"a*"}}, false},
		{Scope{Services: []string{"*a"}}, false},
		{Scope{Events: []string{"a**"}}, false},
	} {
		if err := tt.scope.Validate(); (err == nil) != tt.valid {
			t.Errorf("%s: got %v", &tt.scope, err)
		}
	}
}

// Clients whose scopes have the same key share cached answers.
func TestDifferentScopesHaveDifferentKeys(t *testing.T) {
	t.Parallel()
	a := []string{"a"}
	seen := map[string]bool{}
	for _, scope := range []*Scope{
		nil, {}, {Keys: a}, {ExactKeys: a}, {Services: a}, {Events: a},
		{Events: []string{"b"}}, {Events: []string{"a", "b"}}, {Events: []string{"a -event=b"}},
	} {
		if seen[scope.Key()] {
			t.Errorf("%#v has the key of another scope: %q", scope, scope.Key())
		}
		seen[scope.Key()] = true
	}
}

// Clients read from the limits whether their lists are complete.
func TestLimitsNameEachKindThatIsIncomplete(t *testing.T) {
	t.Parallel()
	all := []string{All}
	for _, tt := range []struct {
		scope Scope
		want  map[string]string
	}{
		{Scope{Keys: all, Services: all, Events: all}, nil},
		{Scope{Services: []string{"web", All}}, map[string]string{"keys": "none", "events": "none"}},
		{
			Scope{Keys: []string{"a/"}, ExactKeys: []string{"b"}, Services: []string{"w*"}, Events: all},
			map[string]string{"keys": `"b" "a/*"`, "services": `"w*"`},
		},
	} {
		if got := tt.scope.Limits(); !maps.Equal(got, tt.want) {
			t.Errorf("%s: got %q, want %q", &tt.scope, got, tt.want)
		}
	}
}
