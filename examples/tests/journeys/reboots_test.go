//go:build long

package journeys

import (
	"fmt"
	"testing"
	"time"
)

// slowJobs keeps each worker in a job that connects to the database after three seconds. That job
// ships all orders until then, so the queue does not grow.
const slowJobs = `cat >>app/jobs.py <<END
import time
ship_at_once = ship
def ship(number):
    if Order.objects.filter(pk=number, shipped_by="").exists():
        connection.close()
        time.sleep(3)
        ship_at_once(Order.objects.latest("pk").pk)
END`

// TestReboots reboots the shop's hosts with the guide's loop, under requests and jobs. It upgrades
// a host that the last version has set up.
func TestReboots(t *testing.T) { runJourney(t, (*cluster).rebootsJourney, lastVersion(t)) }

// rebootsJourney reboots the web hosts of the shop with the loop of the guide. Both also run a worker.
// The last version sets up web-2, and only its package is upgraded.
func (c *cluster) rebootsJourney() {
	s := c.newShop()
	last, present := lastVersion(c.T), packageVersions(c.T, threeHosts)[0]
	file := "gossip_" + present + "_amd64.deb"
	c.run(web2, fmt.Sprintf("mv %[1]s present.deb; cp gossip_%[2]s_amd64.deb %[1]s", file, last))
	s.provide(slowJobs)
	s.inFolder(s.readme("-compose"), web1, web2)
	c.await(web2, "gossip version", last)
	c.run(web2, "mv -f present.deb "+file)
	c.installVersion(present, web2)
	s.open("v2")

	s.take([]step{{"in turn", s.rebootInTurn}})
}

func (s *shop) rebootInTurn() {
	hosts := []string{web1, web2}
	for _, host := range hosts {
		s.startLookups(host, "postgres.service.gossip")
	}
	s.serves()

	start := time.Now()
	s.runLong(outside, s.script(recipes, "/run/rebooting"))
	s.Logf("the loop took %.0f s", time.Since(start).Seconds())

	for _, host := range hosts {
		s.keptNames(host, "container")
		s.dockerDelay(host)
		s.run(host, "docker rm -f lookups; docker logs shop-worker-1 2>&1 | { ! grep -e Traceback -e Error; }")
	}
	s.serves()
	s.runs(time.Now())
	s.ships()

	// Later jobs ship the order of a failed one, so ask the queue.
	failed := s.run(db, ". shop/secrets.env; REDISCLI_AUTH=$REDIS_PASSWORD redis-cli zcard rq:failed:default")
	if failed != "0" {
		s.Errorf("%s jobs have failed", failed)
	}
}
