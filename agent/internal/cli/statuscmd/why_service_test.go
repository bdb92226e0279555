package statuscmd

import (
	"regexp"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/situation"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/cli/describe"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/service"
)

// TestSituations checks the JSON and the text of 'service ls' and of 'why' for a service.
func TestSituations(t *testing.T) {
	t.Parallel()
	inTraffic := regexp.MustCompile(`^((passing|warning)(, held|, flapping)?|critical, kept in traffic)$`)
	for _, s := range situation.All() {
		if s.Tag != "" { // the commands have no filter
			continue
		}
		list := describe.DecideServices(s.Members, situation.Service)
		if len(list) != len(s.Want) {
			t.Fatalf("%s: got %+v", s.Name, list)
		}
		why := strings.Split(serviceReport{Instances: list}.text(output.Style{}), "\n")[2:]
		for i, want := range s.Want {
			got, active := list[i], want.Traffic == service.TrafficActive
			if got.Node != want.Node || got.ID != want.ID || got.State != want.State || got.Traffic != want.Traffic {
				t.Errorf("%s: got %+v, want %+v", s.Name, got, want)
			}
			if inTraffic.MatchString(got.StatusText()) != active || strings.Contains(why[i], "gets traffic") != active {
				t.Errorf("%s: got %q and %q, want %+v", s.Name, got.StatusText(), why[i], want)
			}
		}
	}
}

func TestWhyIgnoresTheCaseOfAService(t *testing.T) {
	t.Parallel()
	host := func(node, name string, status service.Status) api.Member {
		i := service.Instance{ID: name, Name: name, Weight: 1, Status: status, KeepCritical: status == service.Critical}
		return api.Member{Name: node, Status: api.StatusAlive, Registered: []service.Instance{i}}
	}
	members := []api.Member{
		host("a", "Web", service.Passing), host("b", "Web", service.Passing), host("c", "web", service.Critical),
	}

	for _, name := range []string{"web", "Web", "WEB"} {
		var got []string
		for _, s := range describe.DecideServices(members, name) {
			got = append(got, s.Node+"="+string(s.Traffic))
		}
		if strings.Join(got, " ") != "a=active b=active c=none" {
			t.Errorf("%s: got %q", name, got)
		}
	}
	if listed := problems.Instances(members); len(listed) != 1 || len(listed["Web"]) != 3 {
		t.Errorf("status lists %v", listed)
	}
}
