package kv

import "testing"

// Earlier releases have these properties in their code, so they must not change.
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
