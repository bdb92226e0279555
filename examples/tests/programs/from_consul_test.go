//go:build unix

package programs_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/examples/internal/harness"
)

// TestMoveFromConsul follows docs/guide/from-consul.md. The ports and the import are those of the guide.
func TestMoveFromConsul(t *testing.T) {
	t.Parallel()
	need(t, "curl")
	need(t, "dig")
	ctx, s := within(t), stage(t)
	rpc, http, dns := "127.0.0.1:"+freePort(t), "127.0.0.1:"+freePort(t), "127.0.0.1:"+freePort(t)
	local := strings.NewReplacer("/etc/consul.d", s.Dir, "10.0.0.11", "127.0.0.1", "127.0.0.1:18500", http, "127.0.0.1:18600", dns)
	page := func(text string) string { return local.Replace(block(t, "reference/agent/consul", text)) }
	guide := func(text string) string { return local.Replace(block(t, "guide/from-consul", text)) }
	shell := func(script string) harness.Result {
		return must(s.Run(ctx, []string{"GOSSIP_RPC_ADDR=" + rpc, "PATH=" + s.Bin + ":" + os.Getenv("PATH")}, "/bin/sh", "-ec", script))(t)
	}
	shows := func(script, want string) {
		t.Helper()
		eventually(ctx, t, func() error {
			if r := shell(script); r.Code != 0 || !strings.Contains(r.Stdout, want) {
				return fmt.Errorf("%s: got %+v, want %q", script, r, want)
			}
			return nil
		})
	}

	const file = `datacenter = "eu"
bind_addr = "127.0.0.1"
server = false
node_name = "web-1"
%s
service {
  name = "web"
  port = 8080
}
`
	must(s.Write("consul.hcl", fmt.Sprintf(file, "acl { enabled = true }")))(t)
	check, output, _ := strings.Cut(strings.TrimPrefix(page("-check"), "$ sudo "), "\n")
	r := shell(check)
	for line := range strings.Lines(output) {
		if r.Code != 1 || !strings.Contains(r.Stdout+r.Stderr, strings.TrimSuffix(line, "...\n")) {
			t.Errorf("got %+v, want exit code 1 and %q", r, line)
		}
	}
	must(s.Write("consul.hcl", fmt.Sprintf(file, "ports { serf_lan = "+freePort(t)+" }")))(t)
	_, ports, _ := strings.Cut(guide("dns_alt_zones"), `"dc1"`)
	ports, _, _ = strings.Cut(ports, "END")
	must(s.Write("ports.hcl", ports))(t)
	shows(check, "valid")

	start := func() *harness.Process {
		p := must(s.Start("agent", "gossip", "agent", "-config-file=consul.hcl", "-config-file=ports.hcl", "-data-dir=data", "-rpc-addr="+rpc))(t)
		shows("curl -fsS http://"+http+"/readyz", "")
		return p
	}
	agent := start()
	must(s.Write("entries.json", `[{"key": "app/", "flags": 0, "value": ""}, {"key": "app/color", "flags": 0, "value": "Ymx1ZQ=="}]`))(t)
	must(s.Write("rds-1.json", `{"Node": "rds-1", "Address": "192.0.2.7", "Service": {"Service": "db", "Port": 5432}}`))(t)
	var commands []string
	for line := range strings.Lines(guide("kv import") + page("catalog/register")) {
		if !strings.HasPrefix(line, "consul ") {
			line = strings.TrimPrefix(line, "sudo ")
			commands = append(commands, line)
			shows(line, "")
		}
	}
	shows("gossip kv put app/new 1; "+commands[0], "") // the second import deletes nothing
	agent.Stop()
	start()
	shows("gossip kv get app/color", "blue")
	shows("gossip kv get app/new", "1")
	shows("curl -fsS http://"+http+"/v1/catalog/services", `"db"`)
	for name, want := range map[string]string{"web.service.consul": "127.0.0.1", "db.service.eu.consul": "192.0.2.7"} {
		eventually(ctx, t, func() error {
			if got := dig(ctx, t, s, &harness.Agent{DNS: dns}, name, "A"); !slices.Equal(got, []string{want}) {
				return fmt.Errorf("%s has %v, want %s", name, got, want)
			}
			return nil
		})
	}
}
