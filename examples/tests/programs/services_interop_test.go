package programs_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/examples/internal/harness"
)

// TestMixedServices: services of Serf agents, in their tags, stand beside a checked service of a gossip agent: in DNS, in files for load
// balancers, and in Terraform. If the check fails, only that instance disappears.
func TestMixedServices(t *testing.T) {
	t.Parallel()
	m := newMix(t)
	dig := need(t, "dig")
	first := m.start("gossip1")
	join := "-join=" + first.Gossip
	role := m.start("serf1", join, "-tag=role=web", "-tag=port=81")
	svc := m.start("serf2", join, "-tag=svc:web=82")
	m.agree([]*harness.Agent{first, role, svc}, "alive", "gossip1", "serf1", "serf2")
	web := must(harness.NewService("gossip1", nil))(t)
	if err := web.Open(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(web.Kill)
	must(first.Must(m.limited(), "service", "register", "-name=web", fmt.Sprint("-port=", harness.Port(web.Addr)), "-check-tcp="+web.Addr, "-interval=1s"))(t)

	must(m.stage.Write("lbsync.hcl", fmt.Sprintf(`
state_dir = "state"
source "gossip" {
  address = %q
  settle  = "0s"
}
service "web" {
  endpoint { allow_loopback = true }
}
target "template" "servers" {
  services = ["web"]
  file {
    template = "servers.tmpl"
    dest     = "servers.txt"
  }
}
`, first.RPC)))(t)
	must(m.stage.Write("servers.tmpl", "{{range ready .Services.web}}{{.HostPort}}\n{{end}}"))(t)
	m.launch("gossip-lbsync", "gossip-lbsync", "run", "-config", "lbsync.hcl")
	terraform, err := m.stage.Terraform(fmt.Sprintf(`
terraform {
  required_providers {
    gossip = { source = "gossip/gossip" }
  }
}
provider "gossip" { address = %q }
data "gossip_service" "web" { name = "web" }
output "endpoints" { value = data.gossip_service.web.endpoints }
`, first.RPC))
	if errors.Is(err, harness.ErrNoTerraform) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	must(terraform.Must(m.limited(), "init"))(t)

	readers := map[string]func() (string, error){
		"DNS": func() (string, error) {
			r, err := m.stage.Run(m.limited(), nil, dig, "@"+harness.Host(first.DNS), "-p", fmt.Sprint(harness.Port(first.DNS)), "+short", "web.service.gossip", "SRV")
			return r.Stdout, err
		},
		"gossip-lbsync": func() (string, error) {
			text, err := os.ReadFile(m.stage.Path("servers.txt"))
			return string(text), err
		},
		"Terraform": func() (string, error) {
			if _, err := terraform.Must(m.limited(), "apply", "-auto-approve"); err != nil {
				return "", err
			}
			return terraform.Must(m.limited(), "output", "-json", "endpoints")
		},
	}
	ports := func(want ...int) {
		t.Helper()
		for name, read := range readers {
			m.eventually(func() error {
				text, err := read()
				if err != nil {
					return err
				}
				for _, port := range []int{81, 82, harness.Port(web.Addr)} {
					has := strings.Contains(text, fmt.Sprintf(" %d ", port)) || strings.Contains(text, fmt.Sprintf(":%d", port))
					if has != slices.Contains(want, port) {
						return fmt.Errorf("%s has %s, not yet the ports %v", name, text, want)
					}
				}
				return nil
			})
		}
	}
	ports(81, 82, harness.Port(web.Addr))
	web.Kill()
	ports(81, 82)
}
