package journeys

import (
	"runtime"
	"strings"
	"time"
)

// operations runs the procedures of the guide on the three hosts of the guide.
func (c *cluster) operations() {
	c.serve(web1, web2)
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"set-up", c.setUp}, {"again", c.again}, {"upgrade", c.upgrade},
		{"rejected settings", c.rejectedSettings}, {"rejected drop-ins", c.rejectedDropIns},
		{"reinstall", c.reinstall}, {"agent as root", c.agentAsRoot},
		{"encryption", c.encryption}, {"permissions", c.permissions},
		{"monitoring", c.monitoring}, {"backup", c.backup}, {"troubleshooting", c.troubleshooting},
		{"rollouts", c.rollouts}, {"restart", c.restart}, {"handlers", c.handlers}, {"waves", c.waves},
		{"templates", c.templates}, {"nginx", c.nginx}, {"caddy", c.caddy}, {"traefik", c.traefik}, {"twemproxy", c.twemproxy},
		{"documents", c.documents}, {"replace", c.replace}, {"stores", c.stores}, {"unreadable secrets", c.unreadableSecrets},
		{"shut out", c.shutOut}, {"move", c.move}, {"purge", c.purge}, {"restore", c.restore},
	} {
		start := time.Now()
		step.run()
		c.Logf("%s: %.1f s", step.name, time.Since(start).Seconds())
	}
}

// healthy waits until all hosts see each other and both web servers.
func (c *cluster) healthy() {
	c.Helper()
	for _, host := range allHosts {
		c.await(host, "curl -f http://127.0.0.1:8500/readyz", "")
		c.await(host, "gossip members", "edge 10.0.0.13:7946 alive web-1 10.0.0.11:7946 alive web-2 10.0.0.12:7946 alive")
		c.await(host, "gossip service ls -all", "web-1 web web :8080 passing web-2 web web :8080 passing")
	}
}

// underLoad runs change while clients send requests through HAProxy, and edge resolves both web
// servers and writes entries. No request may fail, and no member may be marked as failed.
func (c *cluster) underLoad(change func()) {
	c.Helper()
	load := c.startLoad(viaHAProxy)
	c.run(edge, `rm -f stop rounds; (n=0; set +e; until [ -e stop ]; do
		n=$((n + 1))
		[ "$(gossip resolve web.service | grep -c 10.0.0)" = 2 ] || echo "DNS has lost a server"
		gossip kv put load $n >/dev/null
	done; echo $n >rounds) >errors 2>&1 </dev/null &`)
	change()
	c.noneFailed(load.stop())
	c.await(edge, "touch stop; test -s rounds", "")
	if errors := c.run(edge, "cat errors"); errors != "" {
		c.Errorf("under load: %s", errors)
	}
	rounds := c.run(edge, "cat rounds")
	c.await(web2, "sudo gossip kv get load", rounds)
	c.Logf("%s rounds of load", rounds)
	if log := c.run(edge, "sudo journalctl -u gossip"); !strings.Contains(log, "EventMemberJoin") ||
		strings.Contains(log, "EventMemberFailed") || strings.Contains(log, "EventMemberLeave") {
		c.Errorf("edge should have seen only joins:\n%s", log)
	}
}

func (c *cluster) upgrade() {
	// Not earlier: the setup must work without answers to questions.
	for _, host := range allHosts {
		c.run(host, `echo 'APT::Get::Assume-Yes "true";' | sudo tee /etc/apt/apt.conf.d/yes`)
	}
	const files = "sudo sha256sum /etc/gossip/agent.d/* /var/lib/gossip/keyring"
	c.run(web2, "echo '# changed' | sudo tee -a /etc/gossip/agent.d/agent.hcl")
	before := c.run(web2, files)
	c.run(web2, "sudo gossip kv put -wait upgrade 1")
	defer c.run(web2, "gossip kv rm -wait upgrade")
	upgrade, rollback := c.script(recipes, "gossip reachability"), c.script("upgrade", "--allow-downgrades")
	runs := func(script string) {
		c.Helper()
		_, file, _ := strings.Cut(script, "./gossip_")
		version, _, _ := strings.Cut(file, "_")
		c.await(web2, "curl http://127.0.0.1:8500/metrics", `version="v`+version+`"`)
	}
	c.underLoad(func() {
		c.run(web2, rollback)
		runs(rollback)
		c.run(web2, "sudo install -m 600 /dev/null /etc/gossip/agent.d/unreadable.hcl")
		install, _, _ := strings.Cut(upgrade, "\n")
		c.await(web2, "! "+install, "unreadable.hcl")
		runs(rollback)
		c.run(web2, "sudo rm /etc/gossip/agent.d/unreadable.hcl")
		c.run(web2, upgrade)
		runs(upgrade)
		c.run(web2, c.block("docs/upgrade-older.md", "join -dns"))
	})
	c.await(web2, files, before)
	c.await(web2, "sudo gossip kv get upgrade", "1")
	c.await(web2, "! sudo -u nobody gossip kv get upgrade", "admin_group")
	c.run(web2, "sudo gossip agent -check -config-dir=/etc/gossip/agent.d")
	c.await(web2, "gossip version", "Go: "+runtime.Version())
	c.await(web2, "man gossip", "-retry-join")
	c.run(web2, "gossip completion bash | diff -B - /usr/share/bash-completion/completions/gossip")
}

func (c *cluster) encryption() {
	for _, host := range allHosts {
		c.run(host, `sudo systemctl stop gossip; cd /etc/gossip/agent.d; sudo sed -i 's/^keyring_file/#&/' agent.hcl
			sudo rm 00-cluster.hcl; printf 'cluster = "prod"\nretry_join = ["10.0.0.11", "10.0.0.12"]\n' | sudo tee join.hcl
			echo 'admin_group = "gossip"' | sudo tee users.hcl`)
	}
	for _, host := range allHosts {
		c.run(host, "sudo systemctl start gossip")
	}
	c.healthy()
	c.await(edge, "gossip info", "encrypted = false")
	c.follow("reference/agent/encryption", "gossip.keyring", web1)
	key := c.run(web1, "gossip keygen")
	for _, host := range allHosts {
		c.run(host, "KEY="+key+"\n"+c.script("reference/agent/encryption", "init -key"))
		c.run(host, "sudo sed -i 's/^#keyring_file/keyring_file/' /etc/gossip/agent.d/agent.hcl")
	}
	for _, mode := range []string{"accept", "send", "require"} {
		for _, host := range allHosts {
			c.run(host, "MODE="+mode+"\n"+c.script("reference/agent/encryption", "encrypt_mode"))
			c.await(host, "gossip reachability", "live members: 3")
		}
		if mode != "require" {
			c.await(edge, "! gossip keys ls", `encrypt_mode is "`+mode)
		}
	}
	c.await(edge, "gossip info", "encrypted = true")
	c.follow(recipes, "OLD=", web1)
	if strings.Contains(c.run(edge, "sudo cat /var/lib/gossip/keyring"), key) {
		c.Error("edge still has the old key after the rotation")
	}
	for _, host := range allHosts { // a cluster that was set up by hand can invite, also its own hosts
		c.run(host, "sudo rm /etc/gossip/agent.d/users.hcl; gossip invite | sudo gossip join -; sudo rm /etc/gossip/agent.d/join.hcl")
	}
}

func (c *cluster) permissions() {
	c.await(web1, "sudo -u nobody gossip members", web2)
	c.await(web1, "! sudo -u nobody gossip event deploy", "admin_group")
	c.await(web1, "! sudo -u nobody gossip kv put color red", "admin_group")
	c.await(web1, "! sudo -u nobody gossip kv get color", "admin_group")
	c.run(web1, "echo 'no_such_setting = 1' | sudo tee /etc/gossip/agent.d/handlers.hcl; ! sudo systemctl reload gossip")
	c.run(web1, `sudo install -d -o gossip /srv/app
		echo 'gossip ALL=NOPASSWD: /usr/bin/id' | sudo tee /etc/sudoers.d/gossip
		echo 'event_handlers = ["query:write=touch /srv/app/x && echo written; true", "query:id=sudo id; true", "user:deploy=exit 3"]' |
			sudo tee /etc/gossip/agent.d/handlers.hcl
		sudo systemctl reload gossip`)
	c.await(web1, "gossip query -node web-1 write", "Read-only file system")
	c.follow("reference/agent/systemd", "ReadWritePaths", web1)
	c.await(web1, "gossip query -node web-1 write", "written")
	c.await(web1, "gossip query -node web-1 id", "no new privileges")
	c.unrestrict(web1)
	c.await(web1, "gossip query -node web-1 id", "uid=0")
	c.run(edge, "systemd-analyze verify gossip.service gossip-pre-stop.service gossip-lbsync.service; sudo systemctl reload gossip-lbsync")
	c.run(edge, "sudo gossip-lbsync check -config /etc/gossip/lbsync.hcl")
}

func (c *cluster) monitoring() {
	const scrape = `curl -fsS -H "Authorization: Bearer $(cat token)" http://10.0.0.12:8500/metrics`
	c.follow("reference/agent/tokens", "-key release/web", web1)
	c.follow(recipes, "metrics.hcl", web2)
	c.await(web2, "curl -f http://127.0.0.1:8500/readyz", "")
	c.run(web1, c.script(recipes, "token new prometheus")+"\necho $TOKEN >token")
	c.await(web1, scrape, `gossip_members{status="alive"} 3`)
	c.await(web1, "! curl -fsS http://10.0.0.12:8500/metrics", "error: 40")
	c.await(web2, "curl http://127.0.0.1:8500/v1/gossip/targets?service=gossip", "10.0.0.12:8500")
	c.await(web2, "sudo gossip token ls", "prometheus read cluster")
	c.follow("reference/agent/tokens", "token rm", edge)
	c.await(web1, "! "+scrape, "error: 40")
	c.run(web2, "sudo rm /etc/gossip/agent.d/metrics.hcl; sudo systemctl restart gossip")
	c.healthy()
	c.await(web1, "gossip sites", "No gateway follows")
	c.exporter()
}

// exporter asks the URL of the page's job, as Prometheus does. The exporter itself does not run.
func (c *cluster) exporter() {
	const page = "reference/agent/monitoring"
	c.follow(page, "node-exporter", web2)
	_, rest, _ := strings.Cut(c.block("docs/"+page+".md", "http_sd_configs"), "url: ")
	url, _, _ := strings.Cut(rest, "\n")
	c.await(web1, withoutGroup+"curl -fsS '"+url+"'", `"targets":["10.0.0.12:9100"],"labels":{"__meta_gossip_node":"web-2"`)
	c.run(web2, "sudo gossip service init node-exporter -remove")
	c.healthy()
}

func (c *cluster) backup() {
	c.run(web1, "gossip kv put color blue")
	c.follow(recipes, "gossip backup", web1)
	c.run(web1, "gossip backup - >/dev/null; gossip kv rm color; gossip kv history color")
	c.await(edge, "! sudo gossip kv get color", "")
	c.run(web1, "sudo gossip restore -yes gossip.backup")
	c.await(edge, "sudo gossip kv get color", "blue")
	c.run(web1, "gossip kv put color red; gossip kv rollback color")
	c.await(web1, "sudo gossip kv get color", "blue")
}

// troubleshooting causes the problems of the page.
func (c *cluster) troubleshooting() {
	c.await(edge, "gossip resolve db.service || true", "does not exist (NXDOMAIN)")
	c.run(edge, "gossip tags -set svc:db=5432; gossip tags -set svc:db=5432,drain -set role=edge")
	c.await(edge, "gossip resolve db.service || true", "exists but has no A record")
	c.await(edge, "gossip resolve _edge._tcp.service || true", "exists but has no SRV record")
	c.await(edge, "gossip service ls -all db", "drain")
	c.run(edge, "gossip tags -delete svc:db -delete role")
	c.await(edge, "! gossip event -wait deploy broken", "exit status 3")
	c.run(edge, `payload=-1; gossip event -- purge "$payload"`)
	c.run(edge, "sudo gossip-lbsync why web web-2 -config /etc/gossip/lbsync.hcl")
	c.await(web1, "gossip why web-2; gossip why -all web-2; sudo gossip service undamp web-2; gossip members -detailed; gossip rtt web-2", "rtt")
	c.await(web1, "timeout 0.5 gossip monitor -log-level debug || true", "[INFO]")

	c.run(web2, "sudo nft insert rule inet gossip input udp dport 7946 drop")
	c.await(web1, "! gossip doctor web-2", "allow UDP port 7946 on 10.0.0.12")
	c.run(web2, "sudo nft flush ruleset")

	key := c.run(web1, "gossip keygen")
	c.await(web1, "gossip keys -install "+key, "")
	c.run(edge, "sudo systemctl stop gossip")
	c.await(edge, "! gossip members", "connection refused")
	c.await(web1, "gossip members -status failed", edge)
	c.await(web1, "! gossip keys use "+key, "nothing was changed, because these members would lose contact with the cluster: edge.")
	c.run(edge, "sudo systemctl start gossip; gossip join web-1")
	c.healthy()
}

// replace loses web-1 with its data, and installs it again.
func (c *cluster) replace() {
	c.run(web1, "sudo systemctl stop gossip")
	c.await(edge, "gossip members -status failed", web1)
	c.follow("reference/install", "purge", web1)
	c.run(edge, "gossip force-leave web-1")
	c.run(web1, "sudo userdel gossip; getent group gossip") // the group has an operator, so it stays
	c.follow("reference/install", "apt install ./", web1)
	c.rebuild()
	c.follow(production, "usermod", web1)
	c.addWeb(web1)
	c.healthy()
	c.run(web1, "sudo gossip reachability")
	c.await(web1, "sudo gossip kv get color", "blue")
}

// stores starts a host with the store of another cluster, and ends the conflict in both ways.
func (c *cluster) stores() {
	c.run(web2, "gossip join -force 10.0.0.11") // changes nothing within one cluster

	const rpc = " -rpc-addr 127.0.0.1:17373"
	c.run(web1, "gossip agent -node x -cluster other -data-dir other -bind 127.0.0.1:17946"+rpc+` >/dev/null 2>&1 & agent=$!
		for _ in $(seq 300); do gossip kv put`+rpc+` foreign 1 && break; sleep 0.1; done; kill $agent; wait $agent`)
	// The merge brings a protected key to the other store, which needs -force.
	for _, remedy := range []string{"sudo gossip cluster adopt", "echo y | sudo gossip cluster merge -force"} {
		c.run(web1, `sudo systemctl stop gossip
			sudo install -m 600 -o gossip -g gossip other/x/kv.db /var/lib/gossip/web-1/kv.db; sudo systemctl start gossip`)
		c.await(web1, "! gossip doctor", "conflict of two stores")
		c.await(web2, "! sudo gossip kv get foreign", "")
		c.await(web1, remedy, "")
		c.await(web1, "sudo gossip kv get color", "blue")
	}
	c.await(web2, "sudo gossip kv get foreign", "1")
	c.run(web2, "sudo gossip cluster found; sudo gossip cluster found -force") // changes nothing in a cluster that exists
	c.await(web2, "sudo gossip kv get color", "blue")
	c.healthy()
}

func (c *cluster) purge() {
	c.run(edge, "sudo cp /usr/bin/gossip /usr/local/bin/; sudo apt purge gossip-lbsync")
	if out := c.run(edge, "! sudo gossip service forget-balancer edge 2>&1"); !strings.Contains(out, "no load balancer is known") {
		c.Errorf("the load balancer has outlasted its package: %s", out)
	}
	c.install(edge, "/etc/gossip/agent.d/left.hcl", `event_handlers = ["user:left=sleep 600 >/dev/null 2>&1 &"]`)
	c.await(edge, "sudo systemctl reload gossip; gossip event -wait -coalesce=false left", "1 handler succeeded")
	c.follow("reference/install", "purge", edge)
	c.await(web1, "gossip members -status left", edge)
	if left := c.run(edge, `sudo find /etc /usr /var -name '*gossip*' ! -path '/usr/local/*'
		grep gossip /proc/[0-9]*/comm /proc/net/dev -s || true`); left != "" {
		c.Errorf("after the purge, edge still has:\n%s", left)
	}
	c.run(edge, "sudo userdel gossip; sudo groupdel -f gossip || true") // the purge keeps the user
	c.withoutPackage()

	c.run(web2, "sudo gossip leave; sudo systemctl disable gossip")
	c.machine("reboot", web2)
	c.await(web2, "! systemctl is-active gossip", "inactive")
	c.await(web2, "systemctl show -P ExecStartPost gossip-dns", "status=0") // it has not waited for the agent
	c.run(web1, "gossip force-leave web-2; gossip force-leave -prune web-2")
	c.await(web1, "! gossip members web-2", "")
}

// restore loses the last hosts, and rebuilds the cluster from its backup.
func (c *cluster) restore() {
	c.run(edge, "sudo systemctl stop gossip")
	c.follow("reference/install", "purge", web1)
	c.follow("reference/install", "apt install ./", web1)
	c.await(web1, "echo y | sudo gossip restore gossip.backup -dns", "sudo gossip join -dns - <<< gossip1-")
	c.await(web1, "sudo gossip kv get color", "blue")
	c.await(web1, "getent hosts web-1.node.gossip", "10.0.0.11")
	c.run(web1, "sudo gossip restore -found gossip.backup; sudo gossip reload")
}
