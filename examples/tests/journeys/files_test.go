package journeys

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// files is the mock server, whose Compose file and settings come only with its releases.
type files struct {
	*app
	journey    *journey
	ci         pipeline
	tag, color string // with which each host must answer
}

// filesOfWeb takes the name of the host from a file of the host.
const filesOfWeb = `mkdir -p deploy/certs; cd deploy; echo COLOR=blue >settings.env; echo old >certs/old.pem
cat >compose.yaml <<'END'
services:
  server:
    image: app:${RELEASE}
    command: [sh, -c, 'VERSION="$$VERSION $$COLOR" exec serve']
    env_file: settings.env
    hostname: ${HOST}
    ports: ["8080:8080"]
    restart: unless-stopped
END`

// filesJourney has the cases of releases with files that need no real application.
func (c *cluster) filesJourney() {
	c.needCompose2()
	f := &files{
		app:     &app{cluster: c, name: "web", port: 8080, hosts: []string{web1, web2}},
		journey: &journey{cluster: c, members: slices.Clone(allHosts)},
		ci:      pipeline{c, "web", ".", "deploy", "/srv/web"},
	}
	f.prepare()
	var steps []step
	for _, next := range []step{
		{"refused folders", f.refusedFolders}, {"key files", f.keyFiles}, {"undo", f.undo}, {"nginx", f.nginxFiles},
		{"damaged env files", f.damagedEnvFiles}, {"unsigned values", f.unsignedValues}, {"power cut", f.powerCut}, {"new host", f.newHost},
		{"new key and a host that was off", f.newKey},
	} {
		steps = append(steps, step{next.name, func() {
			next.run()
			f.serves(f.answer())
			f.installed()
		}})
	}
	f.journey.take(steps)
	f.noneFailed(f.load.stop())
	parent := c.T
	parent.Run("rebuild", func(t *testing.T) {
		c.T = t
		f.fromBackup()
	})
	c.T = parent
}

func (f *files) prepare() {
	f.startCluster(func() {})
	f.prepareCI()
	f.provideImages(f.hosts...)
	f.ci.createToken()
	f.ci.run(filesOfWeb)
	f.ci.run("gossip service keygen web")
	for _, host := range f.hosts {
		f.initHost(host)
	}
	f.ci.ends(0, f.ci.command("v2")+" -watch 1s", "Deployed")
	f.tag, f.color = "v2", "blue"
	f.balance("")
	f.journey.load = f.load
}

func (f *files) initHost(host string) {
	f.Helper()
	f.run(host, "sudo rm -f /etc/systemd/system/*/web.service") // it would take the port after a boot
	f.on(host, "echo HOST={host} | sudo tee .env notes; ssh outside cat web.host-key | "+initApp+" -key-file -")
}

func (f *files) answer() string { return f.tag + " " + f.color }

// installed checks the image, the files of the release and those of each host, and what gossip reports.
func (f *files) installed() {
	f.Helper()
	f.contains(f.tag, "server")
	f.ci.delivered(f.hosts...)
	want := f.ci.run("(cd deploy; find -type f; echo ./.env; echo ./notes) | sort")
	for _, host := range f.hosts {
		f.run(host, "for file in .env notes; do sudo grep -x HOST="+host+" /srv/web/$file; done; ! cat /srv/web/settings.env")
		if got := f.run(host, "sudo env -C /srv/web find -type f | sort"); got != want {
			f.Errorf("%s has:\n%s\nwant:\n%s", host, got, want)
		}
	}
	f.lists(f.name, "ready", f.tag, f.hosts...)
}

// arrives waits until each host serves. From a time on, all answers must be from the release.
func (f *files) arrives(since time.Time) {
	f.Helper()
	list := f.load.until(time.Now())
	f.noneFailed(list)
	if other := list.after(since).where(func(r request) bool { return r.Body != f.answer() }); len(other) > 0 {
		f.Errorf("these are not from %s: %s", f.answer(), other)
	}
	f.serves(f.answer())
}

func (f *files) undo() {
	next := f.ci.branch("echo COLOR=green >settings.env; mv certs/{old,new}.pem; echo replaced >notes")
	f.ci.ends(0, next.command("v3")+" -dry-run", "added: certs/new.pem", "removed: certs/old.pem", "changed: settings.env")
	next.deploy("v3", "")
	f.serves("v3 green")
	next.delivered(f.hosts...)
	f.ci.ends(0, "gossip deploy web -undo", "brings back the files")
}

// powerCut hits an install that has written its files, and waits for a migration. After the boot,
// the migration would succeed, but the deploy has failed.
func (f *files) powerCut() {
	next := f.ci.branch(`echo COLOR=red >settings.env; mv certs/{old,new}.pem; echo replaced >notes; cat >>compose.yaml <<'END'
    depends_on: {migrate: {condition: service_completed_successfully}}
  migrate: {image: "app:${RELEASE}", command: [sh, -c, "[ ! -e /locks/table ] || work"], volumes: ["/run/locks:/locks"]}
END`)
	f.run(web1, "sudo install -D /dev/null /run/locks/table")
	since := time.Now()
	f.ci.begin("log", next.command("v3"))
	f.await(web1, dockerPS(f.name), "migrate")
	next.delivered(web1)
	f.machine("cut", web1)
	log, err := f.try(outside, "until grep -q ^exit log; do sleep 0.5; done; cat log", "exit 1")
	f.machine("start", web1)
	check(f.T, err)
	f.Log(log)
	f.arrives(since)
	f.run(web1, "! docker ps -a | grep migrate")
}

func (f *files) newHost() {
	since := time.Now()
	f.machine("start", web3)
	f.follow(threeHosts, "-y ./gossip_", web3)
	f.provideImages(web3)
	f.journey.join(web3)
	f.initHost(web3)
	f.hosts = append(f.hosts, web3)
	f.arrives(since)
}

// newKey follows keys.md. The last host is off during the deploy.
func (f *files) newKey() {
	old := regexp.MustCompile(`Keys: (\w+)`).FindStringSubmatch(f.ci.run("ssh web-1 sudo gossip service init web -key-file - <web.host-key"))
	if old == nil {
		f.Fatal("service init prints no key")
	}
	remove, last := f.adapt("reference/deploy/files", "-remove-key", "ID", old[1]), f.hosts[len(f.hosts)-1]
	running := f.untouched(f.name, f.hosts...)
	f.ci.run("mkdir old; mv web.*-key old\n" + f.adapt("reference/deploy/files", "keygen web", "web-1 web-2", strings.Join(f.hosts, " ")))
	f.endsOn(web1, 1, remove, "needs the key")
	running()

	f.machine("poweroff", last)
	f.await(edge, "gossip members -status failed", last)
	f.ci.deploy("v1", "echo COLOR=yellow >settings.env; mv certs/{old,new}.pem")
	f.tag, f.color = "v1", "yellow"
	since := time.Now()
	f.machine("start", last)
	f.arrives(since)

	defer f.untouched(f.name, f.hosts...)()
	for _, host := range f.hosts {
		f.await(edge, "gossip deploy web 2>&1 | grep 'remove-key "+old[1]+"'", host)
		f.run(host, remove)
	}
	f.await(edge, "! gossip deploy web 2>&1 | grep remove-key", "")
	for _, command := range []string{f.ci.command("v2") + " -key-file old/web.deploy-key", "gossip deploy web -undo"} {
		f.ci.ends(1, command, old[1], "is missing on")
	}
}

// fromBackup loses all hosts, and sets up two of them again.
func (f *files) fromBackup() {
	f.follow(recipes, "gossip backup", edge)
	for _, host := range f.hosts[1:] {
		f.machine("cut", host)
	}
	f.hosts = []string{web1}
	for _, host := range []string{edge, web1} {
		f.run(host, "sudo systemctl stop gossip; sudo apt purge -y 'gossip*'")
		f.follow(threeHosts, "-y ./gossip_", host)
	}
	f.run(web1, "docker rm -f $(docker ps -aq); sudo rm -r /srv/web")
	f.run(edge, "echo y | sudo gossip restore gossip.backup; sudo gossip invite | ssh web-1 sudo gossip join -")
	f.initHost(web1)
	f.await(outside, "curl -fsS http://web-1:8080/", f.answer())
	f.installed()
	f.ci.ends(0, f.ci.command(f.tag), "Nothing to deploy")
}

// nginxFiles follows the recipe on hosts whose nginx already serves. Each file needs one of the host.
func (f *files) nginxFiles() {
	const conf = `echo 'server { listen 80; include conf.d/host.inc; return 200 first; }'`
	site := &app{cluster: f.cluster, name: "site", port: 80, hosts: []string{web1, web2}}
	p := pipeline{f.cluster, site.name, ".", "conf.d", "/etc/nginx/conf.d"}
	site.onAll("cd " + p.target + "; " + conf + ` | sudo install -m 640 -g adm /dev/stdin site.conf
		echo 'add_header X-Host {host};' | sudo tee host.inc; sudo rm ../sites-enabled/default; sudo systemctl enable --now nginx`)
	p.createToken()
	p.run(f.script(deployRecipes, "keygen site") + "\nmkdir conf.d; touch conf.d/new.conf; " + conf + " | sed s/first/second/ >conf.d/site.conf")
	site.balance("")
	fails := func(mistake, cause, answer string) {
		defer p.keeps(site.hosts...)()
		defer f.unchanged("systemctl show -P InvocationID nginx", web2)()
		p.ends(1, p.branch("echo '"+mistake+"' >>site.conf").commandWithLog("bad"), web1, cause)
		site.serves(answer)
	}
	fails("mistake;", "unknown directive", "first")
	p.ends(0, f.script(deployRecipes, "-files ./conf.d")+" -watch 1s", "Deployed")
	site.serves("second")
	fails("server { listen 8080; }", "Address already in use", "second")
	p.delivered(site.hosts...)
	f.endsOn(web1, 0, "cd "+p.target+"; stat -c '%G %a' . site.conf new.conf", "root 755 adm 640 root 600")
	f.reportsNothing(time.Now(), edge, site.name)
}
