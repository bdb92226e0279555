package problems

import (
	"slices"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

func TestUncheckedInstances(t *testing.T) {
	t.Parallel()
	tagged := func(key, value string) api.Member {
		return api.Member{Status: api.StatusAlive, Tags: map[string]string{key: value}}
	}
	with := func(m api.Member, status service.Status) api.Member {
		m.Registered = []service.Instance{{ID: "web", Name: "web", Port: 80, Weight: 1, Status: status}}
		return m
	}
	role, svc := tagged("role", "web"), tagged("svc:web", "80")
	defined := with(tagged("dc", "eu"), service.Passing)
	tested, taggedPort, dynamic := role, tagged("role", "web"), with(tagged("dc", "eu"), service.Passing)
	tested.DelegateMax, taggedPort.DelegateMax = view.GossipVersion, view.GossipVersion
	taggedPort.Tags["port"] = "80"
	dynamic.Registered[0].Meta = map[string]string{service.MetaDynamicPort: "true"}
	left := defined
	left.Status = api.StatusLeft
	for name, tt := range map[string]struct {
		a, b api.Member
		want bool
	}{
		"the role of Serf":       {defined, role, true},
		"its port is tested":     {defined, tested, false},
		"a role with a port":     {defined, taggedPort, true},
		"no port to test":        {dynamic, tested, true},
		"svc":                    {defined, svc, true},
		"upper case":             {defined, tagged("role", "Web"), true},
		"both have the tag":      {with(svc, service.Passing), svc, true},
		"the check fails":        {with(role, service.Critical), role, true},
		"only tags":              {role, svc, false},
		"a tag in maintenance":   {with(svc, service.Maintenance), svc, false},
		"the tag is ignored":     {defined, with(role, service.Passing), false},
		"the tag has no traffic": {defined, tagged("svc:web", "80,drain"), false},
		"another service":        {defined, tagged("role", "db"), false},
		"the definition is gone": {left, role, false},
	} {
		tt.a.Name, tt.b.Name = "a", "b"
		var l List
		l.addServices([]api.Member{tt.a, tt.b}, Deploys{})
		got := slices.ContainsFunc(l, func(p Problem) bool {
			return p.Code == "unchecked-instances" && p.Level == api.LevelWarn
		})
		if got != tt.want {
			t.Errorf("%s: got %+v", name, l)
		}
	}
}
