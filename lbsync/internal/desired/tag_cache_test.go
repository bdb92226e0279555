package desired_test

import (
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/desired"
)

func TestTagCacheChangesNoResult(t *testing.T) {
	t.Parallel()
	tags := []string{"route=/a", "route=/b"}
	com, org := []string{"example.com"}, []string{"example.org"}
	cache := desired.TagCache{}
	for _, tt := range []struct {
		tags, domains []string
		route         string
		claimed       bool
	}{
		{tags, com, "example.com/b", true},
		{tags, com, "example.com/c", false},
		{tags[:1], com, "example.com/b", false},
		{[]string{"route=/a", "route=/c"}, com, "example.com/b", false},
		{tags, org, "example.com/b", false},
		{nil, com, "example.com/b", false},
	} {
		m := api.Member{Name: "a", Registered: []service.Instance{{ID: "web", Name: "web", Tags: tt.tags}}}
		spec := desired.Spec{Published: "web", Domains: tt.domains, Route: tt.route}
		if got := desired.InstanceIDs(spec.WithCache(cache), m); (len(got) > 0) != tt.claimed {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}
