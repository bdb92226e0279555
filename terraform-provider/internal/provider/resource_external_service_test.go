package provider

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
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

// A new resource does not replace the service of another configuration.
func TestExternalServiceExists(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "external-1", nil)
	first, second := newCore(t, "gossip_external_service", a.RPCAddr()), newCore(t, "gossip_external_service", a.RPCAddr())
	db := func(port int) string {
		return fmt.Sprintf(`"node": "rds", "name": "db", "address": "db.invalid", "port": %d`, port)
	}
	wantPort := func(port int) {
		t.Helper()
		first.configure().reads("gossip_service", `"name": "db"`, attributes{"endpoints.0": fmt.Sprint("db.invalid:", port)})
	}
	first.applies(toCreate, db(1))

	second.applyFails(db(2), "terraform import gossip_external_service.NAME 'rds/db'")
	second.applyFails(`"node": "RDS", "name": "cache", "instance_id": "db", "address": "db.invalid", "port": 1`, "already exists")
	wantPort(1)
	second.applies(toCreate, db(1))

	first.taint()
	first.applies(toReplace, db(3))
	wantPort(3)

	// If the new resource of a rename runs first and alone, the old one must keep the service.
	create := step{name: "new", block: first.fromJSON("{" + db(4) + "}")["this"], create: true}
	var errs strings.Builder
	s := first.configure()
	first.schedule(s, []step{create}, &errs)
	first.schedule(s, []step{{name: "this", destroy: true, old: first.state["this"]}}, &errs)
	wantError(t, errs.String(), "apply again to complete the rename")
	wantPort(3)

	first.overlap, first.handover = true, time.Minute
	if errs := first.apply(map[string]block{"new": create.block}); errs != "" {
		t.Fatal(errs)
	}
	wantPort(4)
}

// With create_before_destroy, a replacement looks like the resource of another configuration. Each
// remedy that the error names must work.
func TestExternalServiceCreatedBeforeItIsDestroyed(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "external-1", nil)
	c := newCore(t, "gossip_external_service", a.RPCAddr())
	apply := func(port int, replace, before bool) string {
		b := c.fromJSON(fmt.Sprintf(`{"node": "rds", "name": "db", "address": "db.invalid", "port": %d}`, port))["this"]
		b.replace, b.before = replace, before
		return c.apply(map[string]block{"this": b})
	}
	for _, tt := range []struct {
		port            int
		replace, before bool
		refused         bool
		want            int
	}{
		{port: 1, before: true, want: 1},
		{port: 1, replace: true, before: true, want: 1},
		{port: 2, replace: true, before: true, refused: true, want: 1},
		{port: 2, before: true, want: 2},
		{port: 3, replace: true, want: 3},
	} {
		errs := apply(tt.port, tt.replace, tt.before)
		if (errs != "") != tt.refused || strings.Contains(errs, "create_before_destroy") != tt.refused {
			t.Errorf("%+v: got the errors %q", tt, errs)
		}
		c.configure().reads("gossip_service", `"name": "db"`, attributes{"endpoints.0": fmt.Sprint("db.invalid:", tt.want)})
	}
}

// Only Consul's API shows the fields that the resource lacks.
func TestExternalServiceKeepsOtherFields(t *testing.T) {
	t.Parallel()
	address := loopback.Addr(t)
	a := agenttest.Start(t, "external-1", func(cfg *agent.Config) { cfg.HTTPAddr = address })
	_, err := agenttest.Dial(t, a).ExternalRegister(t.Context(), api.ExternalRegisterRequest{Node: "rds", Definition: []byte(`{
		"name": "db", "address": "db.invalid", "port": 1, "enable_tag_override": true, "weights": {"passing": 5, "warning": 2},
		"tagged_addresses": {"wan": {"address": "wan.invalid", "port": 9}}}`)})
	succeeds(t, err)

	c := newCore(t, "gossip_external_service", a.RPCAddr())
	imported, errs := c.tryImport("rds/db")
	if errs != "" {
		t.Fatal(errs)
	}
	c.state["this"] = imported
	c.applies(toUpdate, `"node": "rds", "name": "db", "address": "db.invalid", "port": 2, "weight": 7`)

	resp, err := http.Get("http://" + address + "/v1/catalog/service/db")
	succeeds(t, err)
	defer resp.Body.Close()
	var got []struct {
		ServicePort              int
		ServiceEnableTagOverride bool
		ServiceWeights           struct{ Passing, Warning int }
		ServiceTaggedAddresses   map[string]struct{ Address string }
	}
	succeeds(t, json.NewDecoder(resp.Body).Decode(&got))
	if want := "[{2 true {7 2} map[wan:{wan.invalid}]}]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
