//go:build long

package provider

import (
	"maps"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
)

// Tags stay on the agent while their resources are renamed or replaced. They are deleted with the
// last resource. tags_property_test.go tests many more sequences, without Terraform.
func TestTagsChangeTheirResource(t *testing.T) {
	t.Parallel()
	node := agenttest.Start(t, "n1", func(cfg *agent.Config) { cfg.Tags = map[string]string{"dc": "east"} })
	w := newWorkspace(t, "GOSSIP_RPC_ADDR="+node.RPCAddr())
	const tags = `tags = { dc = "east", "svc:web" = "8080", zone = null }`
	const before = `
  lifecycle {
    create_before_destroy = true
  }`
	for i, tt := range []struct {
		name, config string
		option       string
		want         map[string]string
	}{
		{name: "create", config: "resource \"gossip_tags\" \"old\" {\n  " + tags + "\n}\n"},
		{name: "rename", config: "resource \"gossip_tags\" \"new\" {\n  " + tags + "\n}\n"},
		{name: "count", config: "resource \"gossip_tags\" \"new\" {\n  count = 1\n  " + tags + "\n}\n"},
		{name: "for_each", config: "resource \"gossip_tags\" \"new\" {\n  for_each = toset([\"a\"])\n  " + tags + "\n}\n"},
		{name: "rename again", config: "resource \"gossip_tags\" \"t\" {\n  " + tags + "\n}\n"},
		{name: "replace", config: "resource \"gossip_tags\" \"t\" {\n  " + tags + "\n}\n", option: "-replace=gossip_tags.t"},
		{name: "one by one", config: "resource \"gossip_tags\" \"u\" {\n  " + tags + "\n}\n", option: "-parallelism=1"},
		{
			name: "another value", config: "resource \"gossip_tags\" \"v\" {\n  " + strings.Replace(tags, "8080", "9090", 1) + "\n}\n",
			want: map[string]string{"dc": "east", "svc:web": "9090"},
		},
		{name: "change", config: "resource \"gossip_tags\" \"v\" {\n  " + tags + "\n}\n"},
		{name: "create before destroy", config: "resource \"gossip_tags\" \"v\" {\n  " + tags + before + "\n}\n", option: "-replace=gossip_tags.v"},
	} {
		w.Write(t, "main.tf", source+tt.config)
		if i == 0 {
			w.Run(t, "init")
		}
		args := []string{"apply", "-auto-approve"}
		if tt.option != "" {
			args = append(args, tt.option)
		}
		out := w.Run(t, args...)
		want := tt.want
		if want == nil {
			want = map[string]string{"dc": "east", "svc:web": "8080"}
		}
		if got := agenttest.Tags(node); !maps.Equal(got, want) || !strings.Contains(out, "Apply complete!") {
			t.Errorf("%s: the tags are %v, want %v:\n%s", tt.name, got, want, out)
		}
		w.Run(t, "plan", "-detailed-exitcode") // fails if there is any change
	}
	w.Run(t, "destroy", "-auto-approve")
	if got := agenttest.Tags(node); got["dc"] != "east" {
		t.Errorf("destroying removed a tag of the agent's configuration: %v", got)
	}
}
