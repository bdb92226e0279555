package provider

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent/agenttest"
)

func TestRenamesAreReportedInAnyOrder(t *testing.T) {
	t.Parallel()
	const entry = "gossip_entry"
	for _, tt := range []struct {
		old, created     asset
		errors, warnings int
	}{
		{asset{entry, "a"}, asset{entry, "a"}, 1, 0},
		{asset{entry, "a"}, asset{entry, ""}, 0, 1},
		{asset{entry, "a"}, asset{entry, "b"}, 0, 0},
		{asset{entry, "a"}, asset{"tag", "a"}, 0, 0},
		{asset{entry, "a"}, asset{"tag", ""}, 0, 0},
		{asset{"tag", "a"}, asset{"tag", "a"}, 0, 1},
	} {
		var first, last renames
		var early, late diag.Diagnostics
		first.created(tt.created, &early)
		first.destroyed(tt.old, &early)
		last.destroyed(tt.old, &late)
		last.created(tt.created, &late)
		if early.ErrorsCount() != tt.errors || early.WarningsCount() != tt.warnings || !early.Equal(late) {
			t.Errorf("%+v: got %v and %v", tt, early, late)
		}
	}
}

// storedKinds has the resources whose renames a plan refuses. Each verb stands for the name of the object.
var storedKinds = map[string]string{
	"gossip_entry":            `"key": %q, "value": "v", "overwrite": true`,
	"gossip_external_service": `"node": %q, "name": "db", "address": "db.invalid"`,
}

// planDestroy plans to destroy a resource, and returns the errors.
func (c *core) planDestroy(s served, old object) string {
	none := c.dynamic(s, tftypes.NewValue(c.block(s), nil))
	resp, err := s.server.PlanResourceChange(c.t.Context(), &tfprotov6.PlanResourceChangeRequest{
		TypeName: c.kind, PriorState: c.dynamic(s, old.value), PriorPrivate: old.private, Config: none, ProposedNewState: none,
	})
	succeeds(c.t, err)
	var errs strings.Builder
	c.failed(resp.Diagnostics, &errs)
	return errs.String()
}

func TestPlanRefusesARename(t *testing.T) {
	t.Parallel()
	for kind, format := range storedKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			c := newCore(t, kind, agenttest.Start(t, "n1", nil).RPCAddr())
			named := func(name string) block { return c.fromJSON("{" + fmt.Sprintf(format, name) + "}")["this"] }
			c.wantWarning(map[string]block{"0": named("a"), "1": named("b")}, "")

			run := newRun(t, c.address)
			run.plan(kind, fmt.Sprintf(format, "a"), object{})
			ofRename := c.planDestroy(run.served, c.state["0"])
			_, ofList := c.planAll(map[string]block{"0": named("b"), "1": named("c")}) // the first item is removed
			for _, errs := range []string{ofRename, ofList} {
				for _, want := range []string{"moved { from = " + kind + ".OLD", "`for_each`", "destroy -refresh=false"} {
					wantError(t, errs, want)
				}
			}

			// A new name, -replace and a taint are no renames.
			replaced := named("b")
			replaced.replace = true
			c.wantWarning(map[string]block{"0": named("c"), "1": replaced}, "")
			c.state = map[string]object{"this": c.state["1"]}
			c.taint()
			c.applies(toReplace, fmt.Sprintf(format, "b"))
		})
	}
}

// With create_before_destroy, Terraform plans to destroy the replaced resource apart from its successor.
func TestDeposedResourceIsNoRename(t *testing.T) {
	t.Parallel()
	for kind, format := range storedKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			c := newCore(t, kind, agenttest.Start(t, "n1", nil).RPCAddr())
			arguments := fmt.Sprintf(format, "a")
			c.applies(toCreate, arguments)
			deposed := c.state["this"]

			var errs strings.Builder
			apply := c.configure()
			c.act(apply, step{name: "this", block: c.fromJSON("{" + arguments + "}")["this"], create: true}, new(sync.Mutex), &errs, func() {})
			errs.WriteString(c.planDestroy(apply, deposed))

			// If the successor is tainted, the next plan has both.
			plan := newRun(t, c.address)
			c.read(plan.served, c.state["this"], &errs)
			plan.plan(kind, arguments, object{})
			deposed, _ = c.read(plan.served, deposed, &errs)
			errs.WriteString(c.planDestroy(plan.served, deposed))
			if errs.Len() > 0 {
				t.Error(&errs)
			}
		})
	}
}
