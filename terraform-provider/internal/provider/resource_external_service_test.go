package provider

import (
	"fmt"
	"testing"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

// The service follows the configuration, also after other clients have changed it.
func TestExternalService(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "external-1", nil)
	other, c := agenttest.Dial(t, a), newCore(t, "gossip_external_service", a.RPCAddr())
	wantInstance := func(want string) {
		t.Helper()
		nodes, _, err := other.Nodes(t.Context())
		got := ""
		for _, one := range api.Candidates(nodes, service.Selector{}) {
			i := one.Instance
			got += fmt.Sprintf("%s %d %d %v %v", i.Address, i.Port, i.Weight, i.Tags, i.Meta)
		}
		if err != nil || got != want {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
	}
	const (
		db         = `"node": "rds", "name": "db", "address": "db.invalid", `
		full       = db + `"port": 5432, "weight": 2, "service_tags": ["v16"], "meta": {"env": "prod"}`
		withNulls  = db + `"port": 5432, "weight": 2, "service_tags": [null, "v16"], "meta": {"env": "prod", "nothing": null}`
		registered = "db.invalid 5432 200 [v16] map[env:prod]"
	)
	c.applyFails(`"node": "external-1", "name": "db", "address": "db.invalid"`, "is a member")

	c.applies(toCreate, full)
	wantInstance(registered)
	c.imports("rds/db")
	c.configure().reads("gossip_service", `"name": "db"`, attributes{"endpoints.0": "db.invalid:5432"})
	c.configure().reads("gossip_members", "", attributes{"members.#": "1"})

	changed := api.ExternalRegisterRequest{Node: "rds", Definition: []byte(`{"name": "db", "address": "::1"}`)}
	_, err := other.ExternalRegister(t.Context(), changed)
	succeeds(t, err)
	c.applies(toUpdate, full)
	wantInstance(registered)

	succeeds(t, other.ExternalDeregister(t.Context(), api.ExternalDeregisterRequest{Node: "rds"}))
	c.applies(toCreate, withNulls)
	wantInstance(registered)

	c.applies(toUpdate, db+`"service_tags": []`)
	wantInstance("db.invalid 0 100 [] map[]")
	c.destroys()
	wantInstance("")
}
