package journeys

import (
	"strings"
)

const (
	// saveImage packs the settings and the enabled units of a host.
	saveImage = "sudo tar -cf - -C / etc/gossip etc/systemd/system/multi-user.target.wants"
	// joinWith is what configuration management repeats.
	joinWith = "sudo gossip join - <<< "
)

// invitations lets an invitation grow old, on hosts and in images. web-1 is its only seed, and has a
// named site.
func (c *cluster) invitations() {
	c.run(outside, `for host in web-1 web-2 edge; do ssh $host "`+c.script(threeHosts, "-y ./gossip_")+`" & jobs="$jobs $!"; done
		for job in $jobs; do wait $job; done`)
	c.follow(production, "usermod", allHosts...)
	c.install(web1, "/etc/gossip/agent.d/site.hcl", `datacenter = "eu"`)
	c.secret = invitation.FindString(c.run(web1, "sudo gossip init prod"))
	c.run(web1, "gossip kv put color blue")
	c.images()
	c.oldInvitation()
	c.lostSeed()
}

// clone boots edge with the files of an image, which is on web-2.
func (c *cluster) clone(image string) {
	c.Helper()
	c.run(edge, `sudo systemctl disable --now gossip; sudo find /etc/gossip /var/lib/gossip -mindepth 1 -delete
		ssh web-2 cat `+image+` | sudo tar -xf - -C / --exclude web.service`)
	c.machine("reboot", edge)
}

// images makes an image of web-2 by the manual, and one that still has its invitation and starts its agent.
func (c *cluster) images() {
	c.run(web2, joinWith+c.secret)
	c.run(web2, saveImage+" >invited.tar")
	c.follow("reference/agent/hosts", "-mindepth", web2)
	c.run(web2, saveImage+" var/lib/gossip >image.tar")

	c.clone("image.tar")
	c.await(edge, "! systemctl is-active gossip", "inactive")
	c.run(edge, "sudo gossip init stage; ! sudo gossip kv get color")
	c.await(edge, "gossip info", "datacenter = dc1")
	if members := c.run(web1, "gossip members"); strings.Contains(members, edge) {
		c.Errorf("the clone for staging has joined production:\n%s", members)
	}

	c.follow(recipes, "OLD=", web1)
	c.clone("invited.tar")
	c.await(edge, "curl http://127.0.0.1:8500/readyz", "founding")
	for host, options := range map[string]string{web2: "-no-wait", edge: ""} {
		c.run(web1, "gossip invite | ssh "+host+" sudo gossip join "+options+" -")
		c.await(host, "sudo gossip kv get color", "blue")
		c.await(host, "gossip info", "datacenter = eu")
	}
}

// repeatJoin checks that the first invitation, whose key has been replaced, changes nothing on ready hosts.
func (c *cluster) repeatJoin(hosts ...string) {
	c.Helper()
	for _, host := range hosts {
		c.await(host, "curl -f http://127.0.0.1:8500/readyz", "")
		before := c.run(host, hostState)
		if out := c.run(host, joinWith+c.secret); !strings.Contains(out, "Joined prod") || !strings.Contains(out, "admits no new host") {
			c.Errorf("on %s, join prints:\n%s", host, out)
		}
		if after := c.run(host, hostState); after != before {
			c.Errorf("join has changed\n%s\nto\n%s", before, after)
		}
	}
}

// oldInvitation ends without web-1, the only host that has had the first key.
func (c *cluster) oldInvitation() {
	c.repeatJoin(allHosts...)
	c.run(web1, `[ "$(sudo gossip init prod | grep -o 'gossip1-.*')" = "$(gossip invite)" ]`)
	for _, host := range []string{web2, edge} {
		c.run(host, "gossip invite | sudo gossip join -seed 10.0.0.11 -")
	}
	c.run(web1, "gossip leave; sudo systemctl disable --now gossip")
	c.await(edge, "gossip members -status left", web1)
	c.repeatJoin(web2, edge)
}

// lostSeed lets web-2 leave and return, while the only seed of both hosts is gone.
func (c *cluster) lostSeed() {
	c.run(edge, "gossip invite >today")
	c.run(web2, "gossip leave; sudo systemctl stop gossip")
	c.await(edge, "gossip members -status left", web2)
	c.refuses(edge, "sudo gossip join -timeout 1s @today", "is alone")
	c.run(web2, "sudo systemctl start gossip")
	c.await(edge, "gossip members -status alive", web2)

	// Neither host looks for the other, so only the seeds of the invitation connect them.
	c.run(web2, "gossip leave; sudo systemctl stop gossip; sudo rm /var/lib/gossip/web-2/snapshot; sudo systemctl start gossip")
	c.await(edge, "gossip members -status left", web2)
	before := c.run(edge, hostState)
	if out := c.run(edge, "sudo gossip join @today"); out != "Joined prod: 2 members." || c.run(edge, hostState) != before {
		c.Errorf("a host that was alone has changed, or prints:\n%s", out)
	}
}
