package provider

import (
	"fmt"
	"net"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent/api"
)

// silentAddr returns an address that accepts connections, and never answers.
func silentAddr(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	succeeds(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().String()
}

// The first peer fails, the second uses up the time, and the third would have answered.
func TestTimeoutOfAJoinNamesEachPeer(t *testing.T) {
	t.Parallel()
	const peers = `"peers": ["10.0.0.2", "10.0.0.3", "10.0.0.4"], "timeouts": {"create": "3s"}`
	for name, join := range map[string]func(*testing.T, *fakeAgent) string{
		"resource": func(t *testing.T, a *fakeAgent) string {
			c := newCore(t, "gossip_join", a.Addr())
			return c.applyPlan(c.plans(toCreate, peers+`, "min_contacted": 1`))
		},
		"new peers": func(t *testing.T, a *fakeAgent) string {
			if testing.Short() {
				t.Skip("the first round gets 10 seconds")
			}
			c := newCore(t, "gossip_join", a.Addr())
			return c.applyPlan(c.plans(toCreate, peers))
		},
		"require_all": func(t *testing.T, a *fakeAgent) string {
			if testing.Short() {
				t.Skip("the first round gets 10 seconds")
			}
			c := newCore(t, "gossip_join", a.Addr())
			return c.applyPlan(c.plans(toCreate, peers+`, "require_all": true`))
		},
		"action": func(t *testing.T, a *fakeAgent) string {
			timeouts := tftypes.Object{AttributeTypes: map[string]tftypes.Type{"invoke": tftypes.String}}
			_, said := serve(t, a).invoke("gossip_rejoin", map[string]tftypes.Value{
				"peers":    textSet("10.0.0.2", "10.0.0.3", "10.0.0.4"),
				"timeouts": tftypes.NewValue(timeouts, map[string]tftypes.Value{"invoke": text("3s")}),
			})
			return said
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newFakeAgent(t, "n1", "")
			a.Kill("10.0.0.2")
			a.AfterCalls(api.CommandJoin, 2, func() { <-t.Context().Done() })
			errs := join(t, a)
			for _, want := range []string{
				"10.0.0.2: Failed to join", "10.0.0.3: no answer before the timeout (after ", "10.0.0.4: not tried", "`timeouts`",
			} {
				wantError(t, errs, want)
			}
		})
	}
}

func TestTimeoutNamesEachAddress(t *testing.T) {
	t.Parallel()
	silent, live := silentAddr(t), newFakeAgent(t, "n1", "").Addr()
	addresses := fmt.Sprintf(`"addresses": [%q, %q]`, silent, live)

	_, said := serveWith(t, addresses).tryRead("gossip_members", `"timeouts": {"read": "500ms"}`)
	for _, want := range []string{"- " + silent + ": ", "(after ", live + ": not tried", "`timeouts`", "`request_timeout`"} {
		wantError(t, said, want)
	}

	serveWith(t, addresses+`, "request_timeout": "2s"`).reads("gossip_members", "", attributes{"total": "1"})
}
