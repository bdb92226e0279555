package gate_test

import (
	"testing"

	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/gate"
)

func TestOperatorRetiresOneInstance(t *testing.T) {
	t.Parallel()
	one := func(id string, status service.Status, withheld bool) gate.Instance {
		return gate.Instance{Service: id, ID: id, Withheld: withheld, Checks: []gate.Check{{ID: id, Status: status, Last: status}}}
	}
	web, api, stopped := one("web", service.Passing, false), one("api", service.Passing, false), one("api", service.Critical, true)
	renamed := stopped
	renamed.ID = "api-2"
	type list = []gate.Instance
	for name, tt := range map[string]struct {
		before, now list
		pass        bool
	}{
		"drained and stopped":     {list{web, api}, list{web, stopped}, true},
		"the same with a new ID":  {list{web, api}, list{web, renamed}, true},
		"stopped without a drain": {list{web, api}, list{web, one("api", service.Critical, false)}, false},
		"drained before":          {list{web, one("api", service.Passing, true)}, list{web, stopped}, false},
		"the other one breaks":    {list{web, api}, list{one("web", service.Critical, false), stopped}, false},
		"no other one remains":    {list{web, api}, list{one("web", service.Passing, true), stopped}, false},
	} {
		if err := gate.Note(tt.before, nil).Judge(tt.now, gate.Watched).Err(); (err == nil) != tt.pass {
			t.Errorf("%s: %v", name, err)
		}
	}
}
