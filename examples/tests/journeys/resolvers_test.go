//go:build long

package journeys

import (
	"path/filepath"
	"testing"

	"github.com/gossip/gossip/examples/tests/internal/hosts"
)

// withoutStub configures systemd-resolved as Amazon Linux 2023 does.
const withoutStub = `printf '[Resolve]\nDNSStubListener=no\n' |
	sudo install -D -m 644 /dev/stdin /usr/lib/systemd/resolved.conf.d/resolved-disable-stub-listener.conf
sudo ln -sf /run/systemd/resolve/resolv.conf /etc/resolv.conf
sudo systemctl restart systemd-resolved`

// withNetworkManager lets NetworkManager write resolv.conf, as on RHEL. Its profile applies after a
// reboot.
const withNetworkManager = `sudo tar -C / --skip-old-files -xf /tmp/base.tar ./usr ./etc/NetworkManager ./var/lib/NetworkManager
sudo rm /tmp/base.tar /etc/resolv.conf /sbin/resolvconf
sudo touch /etc/resolv.conf # otherwise a boot restores the link to systemd-resolved
sudo systemctl mask --now systemd-resolved
printf '[device]\nmanaged=true\nkeep-configuration=no\n' | sudo tee /etc/NetworkManager/conf.d/host.conf
nmcli --offline connection add type ethernet ifname eth0 ip4 10.0.0.12/24 ipv4.dns 10.0.0.1 ipv6.method ignore |
	sudo install -m 600 /dev/stdin /etc/NetworkManager/system-connections/eth0.nmconnection
sudo systemctl enable NetworkManager`

// TestResolvers follows docs/reference/dns/resolvers.md on hosts where -dns is refused.
func TestResolvers(t *testing.T) { runJourney(t, (*cluster).resolvers) }

func (c *cluster) resolvers() {
	const page = "reference/dns/resolvers"
	c.follow(threeHosts, "apt install -y ./gossip_", web1, web2)

	c.run(web1, withoutStub)
	c.await(web1, "! sudo gossip init -dns prod", "systemd-resolved without its stub")
	c.follow(page, "DNSStubListener", web1)
	c.run(web1, "sudo gossip init -dns prod")
	c.resolvesAcrossReboot(web1)

	_, err := expect(hosts.Command(c.dir, "base", "network-manager"), "")
	check(c.T, err)
	c.upload(web2, filepath.Join(c.dir, "base.tar"), "/tmp/base.tar")
	c.run(web2, withNetworkManager)
	c.machine("reboot", web2)
	c.await(web2, "cat /etc/resolv.conf", "NetworkManager\nnameserver 10.0.0.1")

	const invite = "ssh web-1 sudo gossip invite | "
	c.await(web2, "! "+invite+"sudo gossip join -dns -", "NetworkManager")
	c.run(web2, invite+"sudo gossip join -")
	c.await(web2, "! gossip dns check", "docs/reference/dns/resolvers.md")
	c.follow(page, "dns=dnsmasq", web2)
	c.resolvesAcrossReboot(web2)

	// docs/reference/agent/services.md names this limit of external services, and the way around it.
	c.run(web1, "sudo gossip service register -external rds-1 -name db -address www.example.com -port 53")
	c.await(web1, "getent ahosts db.service.gossip", "10.0.0.1 ")
	c.await(web2, "gossip resolve db.service", "CNAME")
	c.run(web2, "! getent ahosts db.service.gossip")
	c.run(web1, "sudo gossip service register -name db2 -address www.example.com -port 53")
	c.await(web2, "getent ahosts db2.service.gossip", "10.0.0.1 ")
}

// resolvesAcrossReboot tests that the programs of a host find names inside and outside the zone.
func (c *cluster) resolvesAcrossReboot(host string) {
	c.Helper()
	const lookups = "gossip dns check && getent ahosts www.example.com && getent ahosts web-1.node.gossip"
	c.await(host, lookups, "10.0.0.11")
	c.machine("reboot", host)
	c.await(host, lookups, "10.0.0.11")
}
