//go:build long && linux

// Package mixed runs one cluster of several platforms, from the files of "make release".
package mixed

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/examples/tests/internal/hosts"
)

// A member is a web server with an agent. It has the name of its platform.
type member struct {
	name    string
	host    string // of .ci/hosts
	address string
	agent
}

// TestMixedCluster gives each platform the same work. The host edge founds the cluster, and runs
// HAProxy and Terraform.
func TestMixedCluster(t *testing.T) {
	c := boot(t)
	c.run(c.shell(edge, "sudo dpkg -i gossip{,-lbsync}_*_amd64.deb; sudo gossip init prod"))

	c.join("amd64", "web-1", c.nativePackage)
	c.join("arm64", "web-2", c.emulatedPackage("arm64", "qemu-aarch64"))
	c.join("armv7", "web-3", c.emulatedPackage("armhf", "qemu-arm"))
	c.join("windows", "db", c.windowsService)
	c.join("image", "edge-2", c.container)

	c.allInDNS()
	c.run(c.shell(edge, "sudo gossip-lbsync init haproxy -service web -listen :80"))
	c.allBehindHAProxy()
	c.prepareTerraform()
	c.allHandleEvent("v1")

	for _, m := range c.members {
		c.keepsEntries(m)
	}

	// After the restarts, each is a full member again.
	c.allInDNS()
	c.allBehindHAProxy()
	c.allHandleEvent("v2")
	for _, m := range c.members {
		c.await(func() error {
			_, err := output(m.gossip("status"))
			return err
		})
	}
}

// join starts a web server on a host, and lets a platform set up its agent with an invitation.
func (c *cluster) join(name, host string, setUp platform) {
	c.Logf("%s joins", name)
	c.run(hosts.Command(c.dir, "start", host))
	c.write(host, "/srv/index.html", name+"\n")
	c.run(c.shell(host, "sudo systemd-run busybox httpd -f -p 8000 -h /srv"))

	m := &member{name: name, host: host, address: c.run(c.shell(host, "hostname -i"))}
	c.members = append(c.members, m)
	m.agent = setUp(name, host, c.run(c.shell(edge, "sudo gossip invite")))
}

// allInDNS asks each agent for the addresses of all web servers.
func (c *cluster) allInDNS() {
	var addresses []string
	for _, m := range c.members {
		addresses = append(addresses, m.address)
	}

	for _, m := range c.members {
		c.Logf("%s answers dig", m.name)
		network := "--net=" + c.network(m.host)
		c.await(func() error {
			dig := exec.Command("nsenter", network, "dig", "@127.0.0.1", "-p", "8600", "+short", "web.service.gossip")
			return prints(dig, addresses...)
		})
	}
}

// allBehindHAProxy waits until a series of requests succeeds, and reaches each web server.
func (c *cluster) allBehindHAProxy() {
	var names []string
	for _, m := range c.members {
		names = append(names, m.name)
	}
	c.await(func() error {
		return prints(c.shell(outside, "curl -fsS --fail-early 'http://edge/?[1-50]' | sort -u"), names...)
	})
}

// plan names the version of the provider, or Terraform would ignore one that ends in -dev.
const plan = `
terraform {
  required_providers {
    gossip = { source = "gossip/gossip", version = %q }
  }
}

variable "release" {}

resource "gossip_event" "deploy" {
  name    = "deploy"
  payload = var.release
  wait    = { timeout = "60s" }
}
`

func (c *cluster) prepareTerraform() {
	hosts.InstallTerraform(c.T, c.dir, edge, *release, c.version)
	c.write(edge, "main.tf", fmt.Sprintf(plan, c.version))
	c.run(c.shell(edge, "sudo usermod -aG gossip admin; CHECKPOINT_DISABLE=1 terraform init"))
}

// allHandleEvent applies the plan. That waits for the handlers, so the test does not.
func (c *cluster) allHandleEvent(payload string) {
	c.Logf("Terraform fires %s", payload)
	c.run(c.shell(edge, "CHECKPOINT_DISABLE=1 terraform apply -auto-approve -no-color -var release="+payload))
	for _, m := range c.members {
		if err := prints(m.handled(), m.name+":"+payload); err != nil {
			c.Error(err)
		}
	}
}

const (
	disconnect = `sudo nft 'add table inet cut
		add chain inet cut in { type filter hook prerouting priority 0; }
		add rule inet cut in iifname eth0 drop'`
	reconnect = "sudo nft delete table inet cut"
)

// keepsEntries restarts an agent while no packet reaches its host, so that entries can only come
// from its disk. To prove that, the peers get newer values while the agent is stopped.
func (c *cluster) keepsEntries(m *member) {
	c.Logf("%s restarts", m.name)
	own := m.name + "/own"
	received := m.name + "/received"
	keys := []string{own, received}

	put := "kv put " + own + " old"
	if m.token != "" {
		put += " -rpc-auth=" + m.token
	}
	c.run(m.gossip(put))
	c.run(c.shell(edge, "sudo gossip kv put "+received+" old"))
	c.await(func() error { return prints(c.shell(edge, "gossip kv get "+own), "old") })
	c.await(func() error { return prints(m.gossip("kv get "+received), "old") })

	c.run(m.control("stop"))
	if _, err := output(m.gossip("members")); err == nil {
		c.Fatalf("the agent of %s still answers after its stop", m.name)
	}
	c.run(c.shell(m.host, disconnect))
	for _, key := range keys {
		c.run(c.shell(edge, "sudo gossip kv put "+key+" new"))
	}

	c.run(m.control("start"))
	for _, key := range keys {
		c.await(func() error { return prints(m.gossip("kv get "+key), "old") })
	}

	c.run(c.shell(m.host, reconnect))
	for _, key := range keys {
		c.await(func() error { return prints(m.gossip("kv get "+key), "new") })
	}
}

// prints returns an error unless a command succeeds, and prints exactly these words in any order.
func prints(cmd *exec.Cmd, want ...string) error {
	out, err := output(cmd)
	if err != nil {
		return err
	}
	got := slices.Sorted(strings.FieldsSeq(out))
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		return fmt.Errorf("%s prints %q, want %q", cmd, got, want)
	}
	return nil
}
