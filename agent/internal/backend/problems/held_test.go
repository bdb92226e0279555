package problems

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

func TestLastInstances(t *testing.T) {
	t.Parallel()
	db := func(status string, held bool, i service.Instance) api.Member {
		i.ID, i.Name, i.Weight = "db", "db", 1
		return api.Member{Status: status, Held: held, Registered: []service.Instance{i}}
	}
	passing := service.Instance{Status: service.Passing}
	healthy, held, gone := db(api.StatusAlive, false, passing), db(api.StatusFailed, true, passing), db(api.StatusFailed, false, passing)
	hanging := db(api.StatusAlive, false, service.Instance{Status: service.Critical, KeepCritical: true, TimedOut: true})
	kept := db(api.StatusAlive, false, service.Instance{Status: service.Critical, KeepCritical: true})
	for name, tt := range map[string]struct {
		members []api.Member
		want    string
		removal bool
	}{
		"all time out":           {[]api.Member{hanging, hanging}, "fault service-down", false},
		"one times out":          {[]api.Member{hanging, healthy}, "warn service-degraded", false},
		"keep_critical":          {[]api.Member{kept}, "warn service-degraded", false},
		"only held":              {[]api.Member{held, hanging}, "fault service-held, warn members-failed", false},
		"held beside a live one": {[]api.Member{held, healthy}, "warn members-failed", false},
		"not held":               {[]api.Member{gone}, "fault service-down, warn members-failed", true},
	} {
		var f Facts
		f.Nodes.Members = slices.Concat(tt.members, []api.Member{{Status: api.StatusAlive}, {Status: api.StatusAlive}})
		for i := range f.Nodes.Members {
			f.Nodes.Members[i].Name = fmt.Sprint("n", i)
		}
		var got []string
		removal := false
		for _, p := range Find(f) {
			got = append(got, fmt.Sprintf("%s %s", p.Level, p.Code))
			removal = removal || strings.Contains(p.Remedy, "force-leave")
		}
		if strings.Join(got, ", ") != tt.want || removal != tt.removal {
			t.Errorf("%s: got %q, want %q; advice to remove a member: %t", name, got, tt.want, removal)
		}
	}
}
