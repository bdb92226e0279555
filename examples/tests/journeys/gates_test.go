//go:build long

package journeys

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestEmergencies deploys while the shop is broken. Its faults are only in the images that the test
// builds.
func TestEmergencies(t *testing.T) { runJourney(t, (*cluster).emergencies) }

func TestSlowContainers(t *testing.T) {
	runJourney(t, apps([]appCase{
		{"long job", "reports", []string{web1}, (*app).longJob},
		{"slow start", "catalog", []string{web1}, (*app).slowStart},
	}))
}

const shopPage = "https://shop.example.com/?get"

// emergencies deploys the shop with its files while something is broken. No command has -force. The
// site gets one request each two seconds, which leaves the least evidence. Each step needs those before it.
func (c *cluster) emergencies() {
	s := c.newShop()
	s.provide(
		`sed -i '/^def index/a\    from app.jobs import queue; queue.connection.ping()' app/pages.py`, // v2 needs Redis
		`sed -i '/connection.ping/c\    raise RuntimeError("the price list is missing")' app/pages.py`,
		"sed -i /RuntimeError/d app/pages.py\n"+migrationWithLock,
	)
	s.run(web2, "sudo mkdir /srv/shop; sudo mount -t tmpfs -o size=256k,mode=755 none /srv/shop")
	s.startWithFiles("v2")
	s.initHosts("-smoke /health") // so that only the counted requests show pages that fail
	s.startHAProxy()
	s.load = s.startLoadEvery(2*time.Second, shopPage)
	s.take([]step{
		{"fix while workers crash", s.fixWhileWorkersCrash}, {"fix meets a full disk", s.fixMeetsFullDisk},
		{"undo to a locked password", s.undoToLockedPassword}, {"quiet site", s.quietSite},
		{"migration waits for a lock", s.migrationWaitsForLock},
	})
}

// startWithFiles sets up the service shop without -smoke, and deploys its first release.
func (s *shop) startWithFiles(tag string) {
	s.prepareCI()
	p := s.pipeline("shop")
	p.run("scp db:shop/secrets.env deploy/shop/; gossip service keygen shop")
	p.createToken()
	s.initHosts("")

	if out := s.endsOn(outside, 0, p.job(p.command(tag)+" -watch 1s")); strings.Contains(out, "critical") {
		s.Error("the first deploy raises an alarm")
	}
	s.releases = map[string]string{"shop": tag}
}

func (s *shop) initHosts(options string) {
	s.Helper()
	for _, host := range []string{web1, web2} {
		s.inFolder("ssh "+host+" sudo gossip service init shop -port 8000 -check https://shop.example.com/health "+
			options+" -compose /srv/shop/compose.yaml -key-file - <shop.host-key", outside)
	}
}

func (s *shop) startHAProxy() {
	s.issue(shopPEM, 90, shopNames)
	s.run(edge, shopSite+" -restart")
	s.await(outside, "curl -fsS "+shopPage, "release "+s.releases["shop"])
}

// deploys expects a good deploy of the service shop with its files.
func (s *shop) deploys(tag, options string) {
	s.Helper()
	p := s.pipeline("shop")
	p.ends(0, p.command(tag)+" "+options, "Deployed")
	s.settlesOn(tag)
}

// settlesOn checks that the pages, the containers and gossip agree on a release.
func (s *shop) settlesOn(tag string) {
	s.Helper()
	s.releases["shop"] = tag
	s.shows(tag, web1, web2)
	s.lists("shop", "ready", tag, web1, web2)
}

const migrationWithLock = `cat >app/migrations/0002_lock.py <<END
from django.db import migrations
class Migration(migrations.Migration):
    dependencies = [("app", "0001_initial")]
    operations = [migrations.RunSQL("SELECT pg_advisory_xact_lock(1)")]
END`

// holdLock makes a migration wait until releaseLock.
func (s *shop) holdLock() {
	s.run(db, "sudo systemd-run --uid postgres psql shop -c 'SELECT pg_advisory_lock(1), pg_sleep(900)'")
	s.await(db, shopQuery("SELECT locktype FROM pg_locks"), "advisory")
}

func (s *shop) releaseLock() {
	s.run(db, shopQuery("SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory' AND granted"))
}

// shows asks hosts directly for a page that needs the database.
func (s *shop) shows(release string, hosts ...string) {
	s.Helper()
	for _, host := range hosts {
		_, err := s.try(host, "curl -fsS -H 'Host: shop.example.com' -H 'X-Forwarded-Proto: https' http://"+host+":8000/", "release "+release)
		check(s.T, err)
	}
}

func (s *shop) fixWhileWorkersCrash() {
	p := s.pipeline("shop")
	s.run(db, "sudo systemctl stop redis-server")
	s.inFolder("docker restart -t 1 shop-worker-1", web1, web2)
	s.reports(time.Now(), edge, "fault", "shop", "worker", web1, web2)
	s.run(outside, "! curl -fsS "+shopPage)
	p.ends(1, p.command("v1"), "v1 is the release of shop", "not ready on web-1", "worker keeps crashing")
	s.shows("v1", web1, web2)
	s.load.excuse("the pages of v2 need Redis")

	s.run(db, "sudo systemctl start redis-server")
	s.await(web1, "getent hosts redis.service.gossip", "10.0.0.16")
	s.inFolder("docker restart -t 1 shop-worker-1", web1, web2) // Docker may wait for a minute
	s.lists("shop", "ready", "v1", web1, web2)
}

// fixMeetsFullDisk begins with a password that was changed before its deploy.
func (s *shop) fixMeetsFullDisk() {
	p := s.pipeline("shop")
	s.run(db, shopQuery("ALTER USER shop PASSWORD 'second'; SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'shop'"))
	s.run(web2, "! sudo cp /dev/zero /srv/shop/filler")
	p.run("sed -i '/^DATABASE_PASSWORD=/s/=.*/=second/' deploy/shop/secrets.env")
	p.ends(1, p.commandWithLog("v1"), "is paused", "no space left", "a rollback would return web-1")
	p.ends(1, p.command("v2"), "has repaired web-1", "-force")
	s.shows("v1", web1)

	s.run(web2, "sudo rm /srv/shop/filler")
	p.ends(0, "gossip rollout resume deploy/shop/release")
	s.shows("v1", web1, web2)
	s.load.excuse("the password was wrong")
}

func (s *shop) undoToLockedPassword() {
	p := s.pipeline("shop")
	defer s.untouched("shop", web2)()
	p.ends(1, "gossip deploy shop -undo -key-file shop.deploy-key -show-log",
		"web-1 failed", "gossip deploy shop v1 -files", "password authentication failed")
	s.shows("v1", web1, web2)
	s.load.excuse("the first host had the old password")
}

func (s *shop) quietSite() {
	p := s.pipeline("shop")
	defer s.untouched("shop", web2)()
	const exception, file = "the price list is missing", "/var/lib/gossip-install/shop.log"
	p.ends(1, p.commandWithLog("v3"), "watching wave 1 for up to", "keeps v1", "web-1 failed", exception, file)
	s.load.excuse("the first host had v3")
	s.run(web1, fmt.Sprintf("sudo grep '%s' %s; ! cat %[2]s", exception, file))
	s.shows("v1", web1, web2)
}

func (s *shop) migrationWaitsForLock() {
	p := s.pipeline("shop")
	s.run(web2, "sudo gossip service init shop -remove")
	s.holdLock()
	p.ends(1, p.command("v4")+" -timeout 45s", "is paused", "migrate still runs")
	untouched := s.untouched("shop", web1)
	p.ends(1, p.command("v4")+" -timeout 45s", "Testing the cause of its pause again", "migrate still runs")
	untouched()
	s.shows("v1", web1)

	s.releaseLock()
	s.await(db, shopQuery("SELECT name FROM django_migrations"), "0002_lock")
	s.await(edge, "gossip rollout status deploy/shop/release || true", "the migration on web-1 has ended")
	s.noneFailed(s.load.until(time.Now()))
	p.ends(0, p.command("v4"), "Deployed")
	s.shows("v4", web1)
	s.load.excuse("the only host was replaced")
}

// longJob has one worker, whose job outlasts the timeout, and then an abort. A second signal would end it.
func (a *app) longJob() {
	a.write("compose.yaml", `
  worker:
    image: app:${RELEASE}
    restart: unless-stopped
    stop_grace_period: 10m
    volumes: ["./jobs:/jobs"]
    command:
      - sh
      - -c
      - |
        finish() { trap 'exit 1' TERM; [ $$VERSION = v3 ] || busybox sleep 50 & wait; : >/jobs/$$VERSION; exit 0; }
        trap finish TERM; while :; do busybox sleep 1; done`)
	a.onAll("sudo gossip service init {name} -worker -compose /srv/{name}/compose.yaml")
	a.deploy(0, "v1 -watch 1s")
	a.Log(a.on(web1, `gossip deploy {name} v2 -watch 1s -timeout 30s >~/log 2>&1 </dev/null &
		until grep -q stop_grace_period ~/log; do kill -0 $!; sleep 1; done
		until gossip why -service {name} | grep critical; do [ ! -e jobs/v1 ]; sleep 1; done
		gossip status; wait $! || { cat ~/log; false; }; cat ~/log; ls jobs/v1`))
	a.runs("v2", "worker")

	a.Log(a.on(web1, `: >~/log; gossip deploy {name} v3 -timeout 30s >~/log 2>&1 </dev/null &
		until docker events --since 20s --until 0s -f event=kill -f image=app:v2 | grep . && grep -q stop_grace_period ~/log; do
			kill -0 $!; sleep 1
		done
		gossip rollout abort deploy/{name}/release; wait; cat ~/log; ls jobs/v2`))
	a.runs("v2", "worker")
}

// slowStart has a HEALTHCHECK that gives up long before v2 has started. v3 never passes it.
func (a *app) slowStart() {
	a.setUp(webService + `
    command: [sh, -c, "[ $$VERSION != v2 ] || busybox sleep 20; exec serve"]
    healthcheck: {test: "[ -e /health -a $$VERSION != v3 ]", interval: 3s, retries: 1}`)
	if out := a.deploy(0, "v2 -watch 1s -timeout 4m", "it is starting"); strings.Contains(out, "does not pass") {
		a.Error("a good deploy shows a failed check")
	}
	a.deploy(1, "v3 -watch 1s -timeout 45s", "keeps v2", "is unhealthy")
	a.runs("v2", "web")
}
