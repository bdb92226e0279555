package kv

import "testing"

// The last release has these properties in its code, so they must not change.
func TestKindsOfReleases(t *testing.T) {
	t.Parallel()
	for key, want := range map[string][2]bool{
		"app/x": {}, "service/a": {}, "_external/a": {}, "_failover/web": {},
		"_service/a/web": {true, true}, "_site/us/a": {true, true}, "_balancer/a": {true, true},
		"_rollout/1/plan": {true}, "_rollout/report/1/a": {true},
		"_cluster/1": {true}, "_freeze": {true}, "_protect/x": {true}, "_token/a": {true}, "_": {true}, "_external": {true},
	} {
		if got := [2]bool{Reserved(key), Public(key)}; got != want {
			t.Errorf("%s: reserved and public are %v, want %v", key, got, want)
		}
	}
}

func TestEachRowApplies(t *testing.T) {
	t.Parallel()
	for i := range kinds {
		k := &kinds[i]
		if KindOf(k.Prefix+"x") != k {
			t.Errorf("an earlier row hides %q", k.Prefix)
		}
		if k.Reserved == (k.budget == ofUsers) || k.Public && !k.Reserved || k.Renewed && !k.Public {
			t.Errorf("the row contradicts itself: %+v", k)
		}
	}
}

func TestWhichKeysAListHides(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		prefix, key string
		hidden      bool
	}{
		{"", "app/x", false},
		{"", "_service/a/web", true},
		{"", "_external/db", true},
		{"", "_token/admin", true},
		{"_", "_service/a/web", false},
		{"_", "_token/admin", true},
		{"_token", "_token/admin", true},
		{"_token/", "_token/admin", false},
		{"_token/ad", "_token/admin", false},
	} {
		if got := Hidden(tt.prefix, tt.key); got != tt.hidden {
			t.Errorf("%+v: got %t", tt, got)
		}
	}
}

func TestPropertiesOfKinds(t *testing.T) {
	t.Parallel()
	for key, want := range map[string]struct {
		imported, renewed, previewed, secret, kept bool
		pace                                       Pace
		budget                                     budget
	}{
		"app/x":               {imported: true, previewed: true, budget: ofUsers},
		"_external/db":        {imported: true, previewed: true, budget: ofUsers},
		"_failover/web":       {imported: true, previewed: true, budget: ofUsers},
		"_protect/app/x":      {imported: true, budget: ofAgents},
		"_service/a/web":      {renewed: true, pace: InRounds, budget: ofAgents},
		"_site/us/a":          {renewed: true, pace: Paced, budget: ofCopies},
		"_balancer/a":         {budget: ofAgents},
		"_rollout/1/plan":     {pace: Paced, budget: ofAgents},
		"_rollout/report/1/a": {pace: Batched, budget: ofAgents},
		"_cluster/1":          {kept: true, budget: ofAgents},
		"_freeze":             {previewed: true, budget: ofAgents},
		"_token/admin":        {previewed: true, secret: true, kept: true, budget: ofAgents},
		"_of-a-later-version": {budget: ofAgents},
	} {
		k, got := KindOf(key), want
		got.imported, got.renewed, got.previewed = Imported(key), k.Renewed, k.Previewed
		got.secret, got.kept, got.pace, got.budget = k.Secret, k.kept, k.Pace, k.budget
		if got != want {
			t.Errorf("%s: got %+v, want %+v", key, got, want)
		}
	}
}

func TestMarked(t *testing.T) {
	t.Parallel()
	for mark, want := range map[string]string{"_protect/app/x": "app/x", "_token/a": "", "app/x": ""} {
		if key, ok := Marked(mark); key != want || ok != (want != "") {
			t.Errorf("%s: got %q, %t", mark, key, ok)
		}
	}
}
