package access

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// lowestLevels has the lowest level that may read a kind, and the lowest that may change it.
var lowestLevels = map[Kind]map[Action]Level{
	Members:          {See: Read, Change: Operate},
	Tags:             {See: Operate, Change: Write},
	Services:         {See: Read, Change: Write},
	Checks:           {See: Read, Change: Write},
	Entries:          {See: Read, Change: Write},
	Values:           {See: Read, Change: Operate},
	Outputs:          {See: Write, Change: Operate},
	Balancers:        {See: Operate, Change: Read},
	Store:            {See: Operate, Change: Operate},
	Events:           {See: Read, Change: Operate},
	Keys:             {See: Operate, Change: Operate},
	Tokens:           {See: Operate, Change: Operate},
	Settings:         {See: Operate, Change: Operate},
	Log:              {See: Operate, Change: Operate},
	Handlers:         {See: Write, Change: Operate},
	Deleted:          {See: Write, Change: Operate},
	Scripts:          {See: Operate, Change: Write},
	Diagnoses:        {See: Read, Change: Operate},
	Records:          {See: Read, Change: Operate},
	RolloutRecords:   {See: Write, Change: Operate},
	Externals:        {See: Read, Change: Operate},
	ExternalServices: {See: Operate, Change: Write},
	Failover:         {See: Operate, Change: Write},
	"a new kind":     {See: Operate, Change: Operate},
}

func TestEachActionNeedsItsLevel(t *testing.T) {
	t.Parallel()
	for kind, lowest := range lowestLevels {
		for action, needs := range lowest {
			for level := None; level <= Operate; level++ {
				err := Allow(Caller{Level: level}, action, kind, "a")
				if (err == nil) != (level >= needs) {
					t.Errorf("%s %s needs %s; with %s, got %v", action, kind, needs, level, err)
				}
			}
		}
	}
}

func TestUnprivilegedUserChangesOnlyTagsServicesAndChecks(t *testing.T) {
	t.Parallel()
	for kind, lowest := range lowestLevels {
		openToAll := slices.Contains([]Kind{Tags, Services, Checks}, kind)
		for action, needs := range lowest {
			for level := None; level <= Write; level++ {
				want := level >= needs && (needs == Read || openToAll)
				err := Allow(Caller{Level: level, Unprivileged: true}, action, kind, "a")
				if (err == nil) != want {
					t.Errorf("%s %s with the level %s: got %v", action, kind, level, err)
				}
			}
		}
	}
}

func TestDiscoverIsReadWithoutValuesEventsAndBalancers(t *testing.T) {
	t.Parallel()
	caller := Caller{Level: Read, DiscoverOnly: true}
	for kind, lowest := range lowestLevels {
		for action, needs := range lowest {
			want := needs == Read && !slices.Contains([]Kind{Values, Events, Balancers}, kind)
			if err := Allow(caller, action, kind, "a"); (err == nil) != want {
				t.Errorf("%s %s: got %v", action, kind, err)
			}
		}
	}
	if _, err := ParseLevel(Discover); err == nil {
		t.Error("a token can have the level discover")
	}
}

func TestDiscoverReadsExactlyReleases(t *testing.T) {
	t.Parallel()
	caller := Caller{Level: Read, DiscoverOnly: true}
	for key, want := range map[string]bool{
		"deploy/web/release": true,

		"": false, "deploy/": false, "deploy/release": false, "deploy//release": false, "deploy/web/release-notes": false,
		"deploy/web/release/": false, "deploy/web/env": false, "deploy/a/b/release": false, "app/deploy/web/release": false,
	} {
		if err := Allow(caller, See, Values, key); (err == nil) != want {
			t.Errorf("the key %q: got %v", key, err)
		}
		if AllowSome(caller, See, Values, key) == nil || AllowAll(caller, See, Values, key) == nil {
			t.Errorf("the prefix %q is allowed", key)
		}
	}
}

func TestRefusalHasItsRequest(t *testing.T) {
	t.Parallel()
	caller := Caller{Name: "ci", Level: Read}
	err := fmt.Errorf("wrapped: %w", Allow(caller, Change, Entries, "app/a"))

	got, ok := errors.AsType[*DeniedError](err)
	if !ok || *got != (DeniedError{caller, Change, Entries, "app/a"}) {
		t.Errorf("got %#v", got)
	}
	if !Denied(err) || Denied(nil) || Denied(io.EOF) {
		t.Error("Denied must be true for a refusal, and only for that")
	}
}

func TestContextWithoutACallerAllowsNothing(t *testing.T) {
	t.Parallel()
	if got := CallerOf(t.Context()); got != (Caller{}) {
		t.Errorf("without a caller: got %+v", got)
	}

	want := Caller{Name: "ci", Level: Write, Scope: &Scope{Keys: []string{"app/"}}}
	if got := CallerOf(WithCaller(t.Context(), want)); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestExpiryIsNamedOnlyIfItCausesTheRefusal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		for _, tt := range []struct {
			caller Caller
			named  bool
		}{
			{Caller{}, false},
			{Caller{Expires: now.Add(time.Second)}, false},
			{Caller{Expires: now}, true},
			{Caller{Expires: now, Level: Read}, false},
		} {
			if got := tt.caller.Expiry(); (got != "") != tt.named {
				t.Errorf("%+v: got %q", tt.caller, got)
			}
		}
	})
}
