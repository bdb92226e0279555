package journeys

import "strings"

// shutOut follows the recipe for web-2, which keeps running. Then it lets the host in again.
func (c *cluster) shutOut() {
	const page = "SECURITY"
	members := []string{web1, edge}
	c.run(web2, "sudo gossip token new -level operate own >token")
	token := c.run(web2, "cat token")
	c.await(web1, "gossip members -rpc-auth "+token, web2)
	c.await(web1, "sudo gossip token ls -format json", `"created_by": "web-2"`)
	c.await(web1, "! "+c.script(recipes, "members rm"), "is alive")

	for _, host := range members {
		c.run(host, "ADDRESS=10.0.0.12\n"+c.script(page, "gossip_block"))
	}
	c.await(web1, c.script(recipes, "members rm"), edge)
	c.await(edge, "! gossip members web-2", "")
	c.follow(recipes, "OLD=", web1)
	c.follow(recipes, "for name in", web1)
	key := strings.Fields(c.run(web1, "sudo gossip keys ls | grep primary"))[0]

	// Without the firewall, and after a restart with the old invitation in its settings, a member refuses the host.
	for _, host := range members {
		c.run(host, "sudo nft delete table inet gossip_block")
	}
	c.run(edge, "sudo systemctl restart gossip")
	c.await(edge, "curl -f http://127.0.0.1:8500/readyz", "")
	c.run(web2, "sudo systemctl restart gossip; ! gossip join 10.0.0.11 10.0.0.13")
	for _, host := range members {
		c.await(host, "! gossip members -rpc-auth "+token, "Invalid authentication token")
		if alive := c.run(host, "gossip members -status alive"); strings.Contains(alive, web2) {
			c.Errorf("%s lists:\n%s", host, alive)
		}
	}
	if strings.Contains(c.run(web2, "sudo cat /var/lib/gossip/keyring"), key) {
		c.Error("web-2 has the new key")
	}
	c.run(web1, "gossip invite | ssh web-2 sudo gossip join -move -")
	c.healthy()
}

// unreadableSecrets checks as root files that only root can read.
func (c *cluster) unreadableSecrets() {
	const check = "sudo gossip agent -check -config-dir=/etc/gossip/agent.d"
	c.install(web1, "/etc/gossip/agent.d/site.hcl", `site "us" {
		addresses  = ["127.0.0.1:1"]
		token_file = "/srv/secrets/token"
	}`)
	c.run(web1, "sudo install -d -m 700 /srv/secrets; echo secret | sudo install -m 600 /dev/stdin /srv/secrets/token")
	for _, path := range []string{"/srv/secrets/token", "/srv/secrets"} {
		c.await(web1, "! "+check, "/srv/secrets/token: permission denied")
		c.run(web1, "sudo chown gossip "+path)
	}
	c.await(web1, check, "Checking as the user gossip")
	c.run(web1, "sudo rm -r /etc/gossip/agent.d/site.hcl /srv/secrets")
}
