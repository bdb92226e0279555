//go:build long

package journeys

import (
	"strings"
	"testing"
	"time"
)

// nginxPage is the shop behind nginx. Its clients keep no connection that a reload could close.
const nginxPage = "https://nginx.example.com/?get?close"

const failedSmokeTest = "web-1 failed: the smoke test of / gets 500"

// TestSmoke has the shop behind HAProxy and nginx at once. Each mistake passes the check. No
// request may fail, so the counters of HAProxy cannot be what stops it. The first steps have no -smoke.
func TestSmoke(t *testing.T) {
	runJourney(t, func(c *cluster) {
		s := c.newShop()
		s.provide(
			`sed -i '/"USER"/s/"shop"/os.environ.get("DATABASE_USER", "shop")/' app/settings.py`,
			`sed -i '/^def index/a\    raise RuntimeError("the price list is missing")' app/pages.py`,
		)
		s.inFolder("sed -i 's/shop.example.com/& nginx.example.com/' deploy/shop/compose.yaml", outside)
		s.startWithFiles("v1")
		s.startNginx()
		s.startHAProxy()

		s.load = s.startLoadEvery(2*lightInterval, shopURL, nginxPage)
		s.take([]step{
			{"pages fail", s.pagesFail}, {"wrong secret", s.wrongSecret},
			{"good releases", s.timeGoodReleases}, {"undo to a locked password", s.undoToLockedUser},
		})
	})
}

func (s *shop) startNginx() {
	s.machine("start", edge2)
	s.run(edge2, "sudo systemctl disable --now haproxy; sudo systemctl enable --now nginx; "+s.installBoth())
	s.join(edge2)

	s.run(outside, `echo 10.0.0.15 nginx.example.com | sudo tee -a /etc/hosts
		./issue 90 nginx.example.com | ssh edge-2 sudo install -m 600 /dev/stdin `+shopPEM)
	s.run(edge2, "sudo gossip-lbsync init nginx -service shop -host nginx.example.com -cert "+shopPEM)
	s.await(outside, "curl -fsS "+nginxPage, "release v1")
}

// stopsAtSmokeTest expects that a command leaves both hosts with their release and their files.
func (s *shop) stopsAtSmokeTest(command, cause string) {
	s.Helper()
	p := s.pipeline("shop")
	defer p.keeps(web1, web2)()
	defer s.untouched("shop", web2)()
	p.ends(1, command, failedSmokeTest, cause)
	s.settlesOn(s.releases["shop"])

	list := s.load.until(time.Now().Add(time.Second))
	s.noneFailed(list.to(shopURL))
	s.noneFailed(list.to(nginxPage))
	s.Logf("%d requests", len(list))
}

func (s *shop) pagesFail() {
	s.stopsAtSmokeTest(s.pipeline("shop").commandWithLog("v3"), "the price list is missing")
}

// wrongSecret gives the migration its own file of secrets, or it would find the mistake first.
func (s *shop) wrongSecret() {
	wrong := s.pipeline("shop").branch(`cp secrets.env migrate.env
		sed -i '/django migrate/a\    env_file: migrate.env' compose.yaml
		sed -i 's/^DATABASE_PASSWORD=/&wrong/' secrets.env`)
	s.stopsAtSmokeTest(wrong.commandWithLog(s.releases["shop"]), "password authentication failed")
}

// timeGoodReleases only logs the times, because other journeys share the processors.
func (s *shop) timeGoodReleases() {
	p := s.pipeline("shop")
	s.inFolder("sudo docker pull registry.example.com/shop:v2", web1, web2)
	for _, next := range []struct{ tag, options string }{{"v2", ""}, {"v1", "-smoke /"}} {
		s.initHosts(next.options)
		start := time.Now()
		out := s.endsOn(outside, 0, p.job(p.command(next.tag)), "Deployed")
		s.Logf("with the options %q, a good deploy takes %.1f s", next.options, time.Since(start).Seconds())

		if strings.Contains(out, "smoke test of") {
			s.Error("a good deploy shows a failed smoke test")
		}
		s.settlesOn(next.tag)
	}
}

// undoToLockedUser changes the password as the guide says: it deploys a second user, and then locks
// the first. Only v2 can use that user, so this step is the last.
func (s *shop) undoToLockedUser() {
	s.run(db, "sudo sed -i 's/^host shop shop/&,second/' /etc/postgresql/*/main/pg_hba.conf")
	s.run(db, shopQuery("CREATE USER second PASSWORD 'second' IN ROLE shop; SELECT pg_reload_conf()"))
	s.inFolder(`sed -i '/^DATABASE_PASSWORD=/s/=.*/=second\nDATABASE_USER=second/' deploy/shop/secrets.env`, outside)
	s.deploys("v2", "-watch 1s") // with the -smoke of the step before, which stops an undo

	s.run(db, shopQuery("ALTER USER shop PASSWORD NULL"))
	s.stopsAtSmokeTest("gossip deploy shop -undo -key-file shop.deploy-key -show-log", "password authentication failed")
}
