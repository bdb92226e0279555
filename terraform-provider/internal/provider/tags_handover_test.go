package provider

import (
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
)

// A destroyed resource leaves a tag on the agent for a new resource. If that one is then refused,
// the result is the same as that of destroying the old resource alone.
func TestTagsOfARefusedRename(t *testing.T) {
	t.Parallel()
	resource := func(overwrite bool, tags map[string]tftypes.Value) block {
		return block{arguments: map[string]tftypes.Value{
			"tags":      tftypes.NewValue(tftypes.Map{ElementType: tftypes.String}, tags),
			"overwrite": tftypes.NewValue(tftypes.Bool, overwrite),
		}}
	}
	for name, tt := range map[string]struct{ previous, manual, want string }{
		"deleted":                      {},
		"restored":                     {previous: "db", want: "db"},
		"changed manually":             {manual: "cache", want: "cache"},
		"existed and changed manually": {previous: "db", manual: "cache", want: "cache"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := agenttest.Start(t, "n1", func(cfg *agent.Config) { cfg.Tags = map[string]string{"dc": "east"} })
			setRole := func(role string) {
				if role == "" {
					return
				}
				if err := agenttest.Dial(t, a).UpdateTags(t.Context(), map[string]string{"role": role}, nil); err != nil {
					t.Fatal(err)
				}
			}
			c := newCore(t, "gossip_tags", a.RPCAddr())
			setRole(tt.previous)
			c.succeeds(resource(true, map[string]tftypes.Value{"role": text("web")}))
			setRole(tt.manual)

			var errs strings.Builder
			s := c.configure()
			none := object{value: tftypes.NewValue(c.block(s), nil)}
			renamed := resource(false, map[string]tftypes.Value{"role": text("web"), "dc": text("west")})
			planned, _ := c.plan(s, none.value, nil, renamed, &errs)
			c.change(s, "this", c.state["this"], none, new(sync.Mutex), &errs)
			c.change(s, "renamed", none, planned, new(sync.Mutex), &errs)

			if !strings.Contains(errs.String(), "another value: dc=east") || len(c.state) > 0 {
				t.Fatalf("want a refusal and an empty state, got %q and %v", &errs, c.state)
			}
			if got := agenttest.Tags(a)["role"]; got != tt.want {
				t.Errorf("the role is %q, want %q", got, tt.want)
			}
			if warned := strings.Contains(c.warnings.String(), "still has role="+tt.want); warned != (tt.want != "") {
				t.Errorf("the warnings are %q", &c.warnings)
			}
		})
	}
}
