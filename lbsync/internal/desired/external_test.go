package desired

import (
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

func TestExternalNodes(t *testing.T) {
	t.Parallel()
	db := service.Instance{ID: "db", Name: "db", Address: "db.example", Resolved: []string{"10.0.0.9"}, Port: 1, Weight: 100, Status: service.Passing}
	nodes := []api.Member{
		{Name: "a", Addr: []byte{10, 0, 0, 1}, Status: api.StatusAlive},
		{Name: "gone", Status: api.StatusLeft, External: true},
		{Name: "printer", Addr: []byte{10, 0, 0, 2}, Status: api.StatusAlive, External: true},
		{Name: "rds", Status: api.StatusAlive, External: true, Registered: []service.Instance{db}},
	}
	res := Evaluate(Spec{Name: "db", Published: "db"}, nodes)
	if len(res.Servers) != 1 || res.Servers[0].Addr.String() != "10.0.0.9" || !res.Servers[0].Selected() || res.Alive != 1 || res.Members["gone"] != instance.Left {
		t.Errorf("got %+v", res)
	}
	if res := Evaluate(Spec{Name: "all", Port: 22}, nodes); len(res.Servers) != 1 || res.Servers[0].Name != "a" || len(res.Rejected) > 0 {
		t.Errorf("a selection of all members: got %+v", res)
	}
}
