//go:build long

package journeys

import (
	"fmt"
	"testing"
	"time"
)

// pageInterval gives each host three requests a second.
const pageInterval = time.Second / 6

// The changes that make the releases of TestSharedDatabase.
const (
	// Kept connections would hide a fault of the database for a minute.
	connectionPerRequest = `sed -i /CONN_MAX_AGE/d app/settings.py`

	leakConnections = `echo 'from django.db import connection as db; leaked = []' >>app/pages.py
sed -i '/^def index/a\    leaked.append(db.get_new_connection(db.get_connection_params()))' app/pages.py`

	repairLeak = `sed -i /leaked/d app/pages.py`

	// If this migration is killed while it waits for the lock, each later attempt fails.
	fragileMigration = `cat >app/migrations/0002_prices.py <<END
from django.db import migrations
class Migration(migrations.Migration):
    atomic = False
    dependencies = [("app", "0001_initial")]
    operations = [migrations.RunSQL(["CREATE TABLE prices ()", "SELECT pg_advisory_xact_lock(1)"])]
END`
)

// TestSharedDatabase has faults that reach all hosts at once, through PostgreSQL. Its clients order
// nothing, so it saves the time for which each deploy observes the worker.
func TestSharedDatabase(t *testing.T) {
	runJourney(t, func(c *cluster) {
		s := c.newShop()
		s.provide(connectionPerRequest, leakConnections, repairLeak, fragileMigration, "") // v2 to v6
		s.inFolder("sed -i '/^  worker:/,/depends_on/d' deploy/shop/compose.yaml", outside)

		// With TLS and a password for each request, one host of a busy machine cannot serve the load.
		s.run(db, "sudo sed -i '/^host shop/s/scram-sha-256/trust/' /etc/postgresql/*/main/pg_hba.conf")
		s.run(db, shopQuery("ALTER SYSTEM SET ssl = off; SELECT pg_reload_conf(); ALTER USER shop CONNECTION LIMIT 10"))
		s.startWithFiles("v2")
		s.startHAProxy()

		s.load = s.startLoadEvery(pageInterval, shopPage)
		s.take([]step{
			{"leak", s.leakingRelease}, {"second job", s.secondJob},
			{"short outage", s.shortOutage}, {"blocked migration", s.blockedMigration},
		})
	})
}

// leakingRelease takes all connections on its first host, so the unchanged host fails as much.
func (s *shop) leakingRelease() {
	p := s.pipeline("shop")
	s.noneFailed(s.load.until(time.Now().Add(baselineTime)))
	defer s.untouched("shop", web2)()
	p.ends(1, p.commandWithLog("v3"), "healthy at the start", "keeps v2", "too many connections")
	s.settlesOn("v2")

	s.run(web2, "docker logs shop-web-1 2>&1 | grep -c 'too many connections'")
	s.load.excuse("v3 had all connections")
}

// secondJob begins while the migration of the first job is half done.
func (s *shop) secondJob() {
	p := s.pipeline("shop")
	s.holdLock()
	defer s.releaseLock()
	p.begin("first", p.command("v5"))
	p.prints("first", "web-1 +applying")
	s.await(db, shopQuery("SELECT locktype FROM pg_locks WHERE NOT granted"), "advisory")

	untouched := s.untouched("shop", web1, web2)
	p.begin("second", p.command("v6")+" -watch 1s")
	p.prints("second", "Waiting .* runs a migration")
	s.noneFailed(s.load.until(time.Now().Add(watchTime)))
	untouched()

	s.releaseLock()
	p.finishes(0, "second", "Deployed")
	p.finishes(1, "first")
	s.await(db, shopQuery("SELECT name FROM django_migrations"), "0002_prices")
	s.settlesOn("v6")
}

// shortOutage hits the last watch, when no unchanged host is left for a comparison.
func (s *shop) shortOutage() {
	p := s.pipeline("shop")
	s.noneFailed(s.load.until(time.Now().Add(watchTime)))
	p.begin("job", p.command("v4"))
	p.prints("job", "web-2 +updated")
	s.noneFailed(s.load.until(time.Now().Add(time.Second)))

	s.run(db, `sudo -iu postgres psql -c 'ALTER DATABASE shop ALLOW_CONNECTIONS false' \
		-c 'SELECT pg_sleep(5)' -c 'ALTER DATABASE shop ALLOW_CONNECTIONS true'`)
	if failed := s.load.until(time.Now()).where(request.failed); len(failed) < 20 {
		s.Errorf("this is no outage: %s", failed)
	}

	p.finishes(0, "job", "healthy at the start", "Deployed")
	s.settlesOn("v4")
}

// exhaustDatabase deploys the leak while the site has no clients, and then starts a new load.
func (s *shop) exhaustDatabase() {
	s.noneFailed(s.load.stop())
	s.deploys("v3", "-watch 1s")
	s.load = s.startLoadEvery(pageInterval, shopPage)
	poll(s.T, func() error {
		list := s.load.until(time.Now().Add(watchTime))
		if len(list.where(request.failed)) < len(list) {
			return fmt.Errorf("the database still has connections for some of %s", list)
		}
		return nil
	})
}

// blockedMigration tries both remedies of "If a migration fails" in migrations.md. The new load ends with
// this step, so it is the last.
func (s *shop) blockedMigration() {
	p := s.pipeline("shop")
	s.exhaustDatabase()
	kept := s.unchanged("docker inspect -f '{{.Id}} {{.State.StartedAt}}' shop-web-1", web1, web2)
	p.ends(1, p.commandWithLog("v4"), "keeps v3", "too many connections", "migrations.md#if-a-migration-fails")
	kept()

	withoutMigration := p.branch("sed -i -e '/^  migrate:/,/command/d' -e /depends_on/d compose.yaml")
	p.ends(0, withoutMigration.command("v4"), "Deployed")
	s.settlesOn("v4")
	s.load.excuse("v3 had all connections")

	s.deploys("v4", "-watch 1s")
	s.await(web1, "docker inspect -f '{{.Config.Image}} {{.State.Status}} {{.State.ExitCode}}' shop-migrate-1", "v4 exited 0")

	s.exhaustDatabase()
	s.inFolder("sudo env -C /srv/shop docker compose stop web", web1, web2)
	s.deploys("v5", "-watch 1s")
	s.load.excuse("the step has stopped both hosts")
}
