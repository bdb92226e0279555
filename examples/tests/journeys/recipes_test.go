package journeys

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// These steps run the recipes for handlers, entries and templates under the packaged units. They
// start with the restrictions of the package, so a recipe must get the permissions that it needs.

// block returns the code block of a file of the repository that contains the text.
func (c *cluster) block(file, text string) string {
	c.Helper()
	page, err := os.ReadFile(filepath.Join(root, file))
	check(c.T, err)
	for _, m := range codeBlock.FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(m[5], text) {
			return strings.TrimSpace(strings.ReplaceAll("\n"+m[5], "\n"+m[3], "\n"))
		}
	}
	c.Fatalf("%s has no block with %q", file, text)
	return ""
}

// install writes an executable file as root.
func (c *cluster) install(host, path, content string) {
	c.Helper()
	c.run(host, "sudo tee "+path+" >/dev/null <<'FILE'\n"+content+"\nFILE\nsudo chmod 755 "+path)
}

// restrict removes the handlers and permissions of earlier steps.
func (c *cluster) restrict(host string) {
	c.Helper()
	c.run(host, `sudo find /etc/gossip/agent.d -type f ! -name agent.hcl ! -name 00-cluster.hcl ! -name invitation ! -name service-web.hcl -delete
		sudo rm -f /etc/systemd/system/gossip.service.d/* /etc/sudoers.d/gossip*
		sudo systemctl daemon-reload; sudo systemctl restart gossip`)
	c.await(host, "curl -f http://127.0.0.1:8500/readyz", "")
}

// unrestrict lets handlers use sudo.
func (c *cluster) unrestrict(host string) {
	c.Helper()
	c.run(host, `sudo install -D -m 644 -t /etc/systemd/system/gossip.service.d /usr/share/gossip/handlers.conf
		sudo systemctl daemon-reload; sudo systemctl restart gossip`)
}

// restart restarts the agent while a script check and handlers run.
func (c *cluster) restart() {
	c.restrict(web1)
	// The handler runs until its flag exists. It then prints, which needs a reader.
	c.install(web1, "/usr/local/bin/slow", `#!/bin/sh -e
cd /var/lib/gossip; touch $1.started
until [ -e $1.flag ]; do sleep 0.05; done
echo output; $2; touch $1.ended`)
	c.install(web1, "/etc/gossip/agent.d/slow.hcl", `event_handlers = [
  "user:one=slow one 'gossip members'", "entry:two=slow two 'gossip reload'", "user:three=slow three true",
]
service {
  name = "slow"
  port = 1
  check {
    args     = ["sleep", "1"]
    interval = "1s"
  }
}`)
	c.run(web1, "sudo systemctl reload gossip")
	c.await(edge, "gossip service ls -all slow", "passing")
	const pid = "systemctl show -P MainPID gossip"
	for _, step := range []struct{ name, start string }{
		{"one", "gossip event -coalesce=false one"}, {"two", "gossip kv put two 2"}, {"three", "gossip event -coalesce=false three"},
	} {
		file := "/var/lib/gossip/" + step.name
		c.await(web1, "curl -f http://127.0.0.1:8500/readyz", "")
		c.run(web1, step.start)
		c.await(web1, "sudo test -e "+file+".started", "")
		old := c.run(web1, pid)
		c.run(web1, "sudo systemctl restart --no-block gossip")
		c.await(web1, "sudo journalctl _PID="+old, "for handlers")
		restarted := func() { c.await(web1, "systemctl is-active gossip; [ $("+pid+") != "+old+" ]", "") }
		if step.name == "three" { // the wait ends first
			c.run(web1, "sudo kill "+old)
			restarted()
		}
		c.run(web1, "sudo touch "+file+".flag")
		c.await(web1, "sudo test -e "+file+".ended", "")
		restarted()
	}
	if log := c.run(web1, "sudo journalctl -u gossip | grep 'check changed.*service=slow'"); strings.Contains(log, "to=critical") {
		c.Errorf("a restart made the service critical:\n%s", log)
	}
}

func (c *cluster) handlers() {
	const page = "docs/reference/agent/events.md"
	c.restrict(web1)
	c.install(web1, "/usr/local/bin/purge-cache", "#!/bin/sh\ngrep -qx all")
	c.install(web1, "/etc/gossip/agent.d/handlers.hcl", c.block(page, "query:release"))
	c.run(web1, "echo v42 | sudo tee /etc/release-id; sudo systemctl reload gossip")
	c.await(edge, "sudo gossip query release -node web-1 -timeout 1s", "Response from 'web-1': v42")
	c.await(edge, "sudo gossip event -wait -coalesce=false purge all", "1 handler succeeded")
	c.install(web1, "/usr/local/bin/purge-cache", "#!/bin/sh\ncat >/var/lib/gossip/purged")
	c.run(edge, `payload=-old; gossip event -coalesce=false -- purge "$payload"`)
	c.await(web1, "sudo cat /var/lib/gossip/purged", "-old")

	c.restrict(web1)
	c.install(web1, "/usr/local/bin/backup", "#!/bin/sh\nexec sleep 600")
	c.run(web1, c.block("docs/reference/agent/handlers.md", "systemd-run"))
	c.await(web1, "gossip event -wait backup", "1 handler succeeded")
	c.run(web1, "sudo systemctl restart gossip; systemctl is-active backup; sudo systemctl stop backup")
}

// waves runs the handler of the Terraform module rolling-deploy, with an event as the module sends it.
func (c *cluster) waves() {
	const page = "modules/rolling-deploy/README.md"
	c.restrict(web2)
	c.install(web2, "/etc/gossip/agent.d/waves.json", c.block(page, `"event_handlers"`))
	c.install(web2, "/usr/local/bin/deploy", c.block(page, "#!/bin/sh"))
	c.install(web2, "/usr/local/bin/install-the-release", "#!/bin/sh\nln -sfn /srv/releases/$1 /srv/app/current && sudo systemctl restart web")
	c.follow("reference/agent/systemd", "ReadWritePaths", web2)
	c.run(web2, "echo 'gossip ALL=NOPASSWD: /usr/bin/systemctl restart web' | sudo tee /etc/sudoers.d/gossip")
	c.unrestrict(web2)
	c.healthy()
	c.run(edge, "gossip event -coalesce=false -wait=1m deploy 'v1 wave=canary'")
	c.await(web2, "cat /srv/app/RELEASE; curl -fsS http://localhost:8080/", "v1 v1")
}

func (c *cluster) templates() {
	const page = "docs/reference/lbsync/templates.md"
	c.run(edge, "sudo cp /etc/gossip/lbsync.hcl .; echo 'mistake = 1' | sudo tee -a /etc/gossip/lbsync.hcl; ! sudo systemctl reload gossip-lbsync")
	c.run(edge, `(echo 'http = ":9479"'; cat lbsync.hcl) | sudo tee /etc/gossip/lbsync.hcl; ! sudo systemctl reload gossip-lbsync`)
	c.await(edge, "sudo journalctl -u gossip-lbsync", "require a restart")

	c.run(edge, c.block(page, "/etc/envoy\n"))
	c.install(edge, "/etc/gossip/lbsync.hcl", c.block(page, `"template" "envoy"`))
	c.run(edge, "sudo systemctl reload gossip-lbsync")
	c.await(edge, "grep -c 10.0.0.1[12] /etc/envoy/eds.json", "2")

	c.install(edge, "/etc/gossip/app.tmpl", "# gossip-lbsync\n"+c.block("docs/reference/lbsync/templates.md", `{{entry "app/timeout"}}`))
	c.run(edge, `gossip kv put app/timeout 5s; gossip kv put app/upstreams/a 10.0.0.11
		sudo tee -a /etc/gossip/lbsync.hcl <<-END
		target "template" "app" {
		  file {
		    template = "/etc/gossip/app.tmpl"
		    dest     = "/etc/app.conf"
		  }
		}
		END
		sudo systemctl reload gossip-lbsync`)
	c.await(edge, "cat /etc/app.conf", "timeout 5s retries 3 server a 10.0.0.11")

	const example = "examples/configuration/README.md"
	c.restrict(edge)
	c.run(edge, "gossip kv put web/release v1")
	c.run(edge, c.block(example, "sudoers"))
	c.await(edge, "curl -fsS http://127.0.0.1:8080/", "v1")
	c.await(web1, "gossip kv put -wait web/release v2", "verify: done")
	c.await(edge, "curl -fsS http://127.0.0.1:8080/", "v2")
	c.restrict(edge)
	c.run(edge, "sudo systemctl stop gossip-lbsync; sudo rm /etc/gossip/{*.tmpl,verify}") // a purge keeps the files of users
}

const fourRequests = "for i in 1 2 3 4; do curl -fsS http://127.0.0.1/; done"

// nginx replaces HAProxy. After the earlier steps, web-1 answers with v2, and web-2 with v1.
func (c *cluster) nginx() {
	const page = "docs/reference/lbsync/load-balancers.md"
	c.run(edge, "sudo systemctl stop gossip-lbsync haproxy; sudo rm /etc/gossip/lbsync.hcl")
	_, command, _ := strings.Cut(c.block(page, "init nginx"), "\n")
	c.run(edge, command)
	c.followsDrain()
	c.run(edge, "sudo systemctl disable --now nginx")
}

// followsDrain checks that the load balancer on edge uses web-1 until it drains.
func (c *cluster) followsDrain() {
	c.Helper()
	c.await(edge, fourRequests, "v2")
	c.run(edge, "sudo gossip-lbsync drain web web-1")
	c.await(edge, "for round in 1 2 3 4 5; do "+fourRequests+"; done", strings.Repeat("v1 ", 20))
	c.run(edge, "sudo gossip-lbsync resume web web-1")
}

func (c *cluster) caddy() {
	const page = "docs/reference/lbsync/templates.md"
	c.install(edge, "/etc/caddy/Caddyfile", c.block(page, "import services.caddy"))
	c.install(edge, "/etc/gossip/lbsync.hcl", c.block(page, `"template" "caddy"`))
	c.run(edge, "sudo cp /usr/share/doc/gossip-lbsync/examples/caddy.tmpl /etc/gossip/; sudo systemctl reload gossip-lbsync")
	c.followsDrain()
	c.run(edge, "sudo rm /etc/gossip/caddy.tmpl")
}

// traefik uses the program that .ci/deps has installed, because Debian has none.
func (c *cluster) traefik() {
	program := c.cached("traefik")
	if program == "" {
		c.Run("traefik", func(t *testing.T) {
			t.Skip("there is no Traefik: .ci/deps installs it with micromamba")
		})
		return
	}
	c.upload(edge, program, "/usr/local/bin/traefik")

	c.run(edge, "sudo mkdir -p /etc/traefik/dynamic; sudo cp /usr/share/doc/gossip-lbsync/examples/traefik.yml.tmpl /etc/gossip/")
	c.install(edge, "/etc/traefik/dynamic/routers.yml", "http: {routers: {all: {rule: 'PathPrefix(`/`)', service: web}}}")
	c.install(edge, "/etc/gossip/lbsync.hcl", strings.NewReplacer("envoy-eds.json", "traefik.yml", "envoy/eds.json", "traefik/dynamic/services.yml").
		Replace(c.block("docs/reference/lbsync/templates.md", `"template" "envoy"`)))
	c.run(edge, `sudo systemctl reload gossip-lbsync; sudo systemctl stop caddy
		sudo systemd-run -u traefik traefik --global.checkNewVersion=false --global.sendAnonymousUsage=false --entryPoints.web.address=:80 \
			--providers.providersThrottleDuration=100ms --providers.file.directory=/etc/traefik/dynamic`)
	c.followsDrain()
	c.run(edge, "sudo systemctl stop traefik; sudo rm /etc/gossip/traefik.yml.tmpl /usr/local/bin/traefik")
}

func (c *cluster) twemproxy() {
	for _, host := range []string{web1, web2} {
		c.follow(recipes, "service init memcached", host)
	}
	c.await(edge, "gossip resolve memcached.service | grep -c 10.0.0", "2")
	c.run(edge, "sudo rm /etc/gossip/lbsync.hcl")
	c.follow(recipes, `target "twemproxy"`, edge)
	c.await(edge, `exec 3<>/dev/tcp/127.0.0.1/22121; printf 'set %s 0 0 1\r\nx\r\n' $(seq -f %g-key 100) >&3
		timeout 10 head -n 100 <&3 | grep -c ^STORED`, "100")
	c.await(edge, "ss -Hltn sport :22222", "127.0.0.1:22222")
	for _, host := range []string{web1, web2} {
		c.await(host, `exec 3<>/dev/tcp/127.0.0.1/11211; printf 'stats\r\nquit\r\n' >&3; grep 'curr_items [1-9]' <&3`, "")
	}
	c.run(edge, "sudo systemctl stop gossip-lbsync; sudo gossip-lbsync once -config /etc/gossip/lbsync.hcl; sudo systemctl stop nutcracker")

	// The upgrade notes make an older file as private as that of the recipe.
	const file = "/etc/nutcracker/nutcracker.yml"
	c.await(edge, "! cat "+file, "Permission denied")
	c.run(edge, "sudo chgrp root "+file+"; sudo chmod 644 "+file)
	c.run(edge, "sudo chgrp nutcracker "+file+"; sudo chmod 640 "+file)
	c.await(edge, "sudo -u nutcracker cat "+file, "22121")

	for _, host := range []string{web1, web2} {
		c.run(host, "sudo gossip service init memcached -remove")
	}
}

// documents checks that the package has each page that its files name.
func (c *cluster) documents() {
	c.await(web2, `cd /usr/share/doc/gossip
		dpkg -L gossip | grep -v /usr/share/doc/ | xargs grep -d skip -aohE '\bdocs/[A-Za-z/-]+\.md' | sort -u | xargs ls`, "docs/reference/agent/settings.md")
}
