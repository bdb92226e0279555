//go:build long

package journeys

import (
	"strings"
	"testing"
	"time"
)

// assetImages builds three releases. The page of each needs a script of its own, and a common one.
const assetImages = `mkdir -p image/{bin,app/assets/lib}; cp /bin/busybox image/bin; ln -s busybox image/bin/sh
echo ok | tee image/app/health >image/app/assets/lib/common-0.js
for tag in v1 v2 v3; do
	rm -f image/app/assets/app-*; echo $tag >image/app/assets/app-$tag.js
	printf '<script src="/assets/%s.js"></script>\n' app-$tag lib/common-0 >image/app/index.html
	printf '#!/bin/sh\necho report of %s with $SECRET\n' $tag >image/bin/report; chmod +x image/bin/report
	tar -C image -c . | docker import -c 'CMD echo started; exec busybox httpd -f -p 8000 -h /app' - registry.example.com/shop:$tag
	sudo docker push registry.example.com/shop:$tag
done`

const assetProject = `x-app: &app
  image: registry.example.com/shop:${RELEASE}
  env_file: secrets.env
  logging: {driver: local}
services:
  web:
    <<: *app
    ports: ["8000:8000"]
    stop_signal: SIGKILL
    restart: unless-stopped`

const (
	pageURL  = "https://shop.example.com/?page"
	shopSite = "sudo gossip-lbsync init haproxy -service shop -host shop.example.com -cert " + shopPEM
)

// dailyWork is the set-up of the guide's application, with a mock in place of its image.
type dailyWork struct {
	*cluster
	login string // sets the address and the token on the user's machine
}

// TestDailyWork follows the pages of the guide that continue the real application.
func TestDailyWork(t *testing.T) {
	runJourney(t, func(c *cluster) {
		d := &dailyWork{cluster: c}
		d.provide()
		d.assetsInImages()
		d.commands()
		d.publishedAssets()
		d.path()
		d.uploads()
		d.reference()
		d.await(outside, d.login+"gossip deploy shop", "deploy-admin")
		d.run(edge, "sudo gossip token rm deploy-admin")
		d.await(edge, "gossip status", "")
	})
}

func (d *dailyWork) provide() {
	s := d.newShop()
	d.startCluster(func() {})
	d.startDockerOn(outside)
	d.run(outside, startRegistry+"\n"+shopAuthority)
	for _, host := range []string{web1, web2} {
		d.startDockerOn(host)
		d.installCompose2(host)
	}
	d.follow(deployRecipes, "docker login", outside, web1, web2)
	d.run(outside, assetImages)
	d.run(outside, `ssh edge cat /usr/bin/gossip | sudo install /dev/stdin /usr/local/bin/gossip
		mkdir deploy; echo SECRET=secret >deploy/secrets.env`)
	d.install(outside, "deploy/compose.yaml", assetProject)
	d.follow(application, "service keygen", outside)
	d.follow(application, "useradd", outside)
	d.endsOn(outside, 1, "ssh -i ci-key ci@edge true")
	d.follow(daily, "token new", outside)
	_, d.login, _ = strings.Cut(d.script(daily, "token new")+"\n", "\n")
	d.deploy(0, "v1")
	s.issue(shopPEM, 90, shopNames)
	d.run(edge, shopSite+" -restart")
}

func (d *dailyWork) deploy(code int, tag string, words ...string) {
	d.Helper()
	d.endsOn(outside, code, d.login+"gossip deploy shop "+tag+" -files deploy -key-file shop.deploy-key -show-log -watch 3s", words...)
}

// assetsInImages shows that the load finds the fault that the recipe prevents.
func (d *dailyWork) assetsInImages() {
	pages := d.startLoadEvery(lightInterval, pageURL)
	d.deploy(0, "v2")
	list := pages.stop()
	missing := list.where(func(r request) bool { return strings.Contains(r.Error, "404") })
	d.Logf("without the recipe, %d of %d pages lack a script", len(missing), len(list))
	if len(missing) == 0 {
		d.Error("no page lacks a script, so the test of the recipe cannot fail")
	}
}

func (d *dailyWork) publishedAssets() {
	publish := func(tag string) string {
		return "TAG=" + tag + " ssh-agent bash -c 'ssh-add ci-key\n" + d.script(assets, "docker cp") + "\n'"
	}
	d.follow(assets, "nginx", edge)
	d.follow(assets, "mktemp", edge)
	d.follow(assets, "authorized_keys", outside)
	d.run(outside, publish("v2"))
	d.endsOn(outside, 2, strings.ReplaceAll(publish("v3"), "/app/assets", "/missing"))
	d.follow(assets, "use_backend", edge)
	d.await(outside, "curl -fsSI https://shop.example.com/assets/app-v2.js", "max-age=31536000")

	pages := d.startLoadEvery(lightInterval, pageURL)
	d.run(outside, publish("v3"))
	d.deploy(0, "v3")
	d.endsOn(outside, 0, d.login+"gossip deploy shop -undo")
	list := pages.stop()
	d.noneFailed(list)
	for _, script := range []string{"app-v2.js", "app-v3.js"} {
		loaded := list.where(func(r request) bool { return strings.Contains(r.Body, script) })
		d.Logf("with the recipe, %d pages have loaded %s", len(loaded), script)
		if len(loaded) == 0 {
			d.Errorf("no page has asked for %s", script)
		}
	}
}

func (d *dailyWork) commands() {
	const report = "report of v2 with secret"
	d.endsOn(outside, 0, d.script(daily, "logs --since"), "web-1: started", "web-2: started")
	d.endsOn(outside, 0, d.script(daily, "ssh web-1"), report)
	// With the stamp of an earlier day, the timer has missed a run.
	d.run(web1, "sudo mkdir -p /var/lib/systemd/timers; sudo touch -d '-2 days' /var/lib/systemd/timers/stamp-shop-report.timer")
	d.follow(daily, "OnCalendar", web1)
	pollUntil(d.T, time.Now().Add(2*time.Minute), func() error { // timers are accurate to a minute
		_, err := d.try(web1, "sudo journalctl -u shop-report", report)
		return err
	})
}

// path also checks that a later init keeps the rules for both paths.
func (d *dailyWork) path() {
	d.run(web1, "sudo mkdir /srv/api; echo from api | sudo tee /srv/api/orders; sudo gossip service init api -port 8080")
	d.follow(daily, "path_beg", edge)
	d.run(edge, shopSite+" -host api.example.com")
	for path, want := range map[string]string{"api/orders": "from api", "assets/app-v3.js": "v3", "": "app-v2.js"} {
		d.await(outside, "curl -fsS https://shop.example.com/"+path, want)
	}
}

// reference compares the sessions in the reference of deploys and entries with the real output.
func (d *dailyWork) reference() {
	d.compare("reference/deploy/deploy", "-dry-run", d.run(outside, d.login+d.script("reference/deploy/deploy", "-dry-run")))
	for _, command := range []string{"put -wait", "timeout 50s", "kv rollback", "kv get", "kv protect"} {
		d.enter("reference/agent/entries", command, edge)
	}
	d.compare("reference/agent/entries", "timeout 1s", d.ends(1, d.script("reference/agent/entries", "timeout 1s")))
}

// uploads uses a local folder in place of the network file system.
func (d *dailyWork) uploads() {
	mount := strings.ReplaceAll("\n"+d.adapt(daily, "/uploads"), "\n", "\n  ")
	d.install(outside, "deploy/compose.yaml", strings.Replace(assetProject, "&app", "&app"+mount, 1))
	d.deploy(1, "v2", "/mnt/shared/uploads")
	for _, host := range []string{web1, web2} {
		d.run(host, "sudo mkdir /mnt/shared /mnt/shared/uploads")
	}
	d.deploy(0, "v2")
	d.run(web1, "docker exec shop-web-1 sh -c 'echo picture >/uploads/a'; grep picture /mnt/shared/uploads/a")
}
