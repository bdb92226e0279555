//go:build long

package journeys

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestRoutes follows the guide's page on routes.
func TestRoutes(t *testing.T) { runJourney(t, (*cluster).routesJourney) }

// routesJourney follows the page on routes, on the set-up of "three hosts". No request may fail, or
// reach the other service.
func (c *cluster) routesJourney() {
	c.enter(threeHosts, "install -y nginx", web1, web2)
	for _, host := range []string{web1, web2} {
		c.run(host, "sudo systemctl enable --now nginx") // as its installation does
	}
	c.startCluster(func() {})
	c.enter(threeHosts, "service init", web1, web2)
	c.enter(threeHosts, "gossip-lbsync init", edge)
	c.observe(threeHosts, "13 | sort", edge)
	c.run(outside, "echo 10.0.0.13 shop.example.com | sudo tee -a /etc/hosts")

	web := c.startLoad("http://shop.example.com/?get")
	c.enter(routesPage, "-routes", edge)

	before := c.newestWorker()
	c.enter(routesPage, "systemd-run", web1, web2)
	c.enter(routesPage, "service init", web1, web2)
	c.observe(routesPage, "curl -s", edge)
	c.enter(routesPage, "kv get", edge)
	c.await(edge, "sudo gossip-lbsync status", "api@shop.example.com/api")

	api := c.startLoad("http://shop.example.com/api/?get")
	c.updateBothAtOnce()
	c.observe(routesPage, "curl -s", edge)
	c.answeredBy(append(api.until(time.Now().Add(time.Second)), api.stop()...), "api on web-1", "api on web-2")
	c.answeredBy(web.stop(), web1, web2)

	if after := c.newestWorker(); after != before {
		c.Errorf("HAProxy was reloaded: its worker was %s, and is %s", before, after)
	}
	for _, host := range allHosts {
		c.await(host, "gossip status", "")
	}

	// Without routes, web gets all requests again.
	c.run(edge, "sudo gossip-lbsync init haproxy -routes -remove")
	c.await(outside, "curl -s http://shop.example.com/api/", "404 Not Found")
	c.observe(threeHosts, "13 | sort", edge)
}

// newestWorker returns the process ID of the newest worker, which changes with each reload.
func (c *cluster) newestWorker() string {
	c.Helper()
	return c.run(edge, `pid=$(systemctl show -P MainPID haproxy); awk '{print $NF}' /proc/$pid/task/$pid/children`)
}

// updateBothAtOnce runs the page's update on both web hosts, and checks that it restarts the program.
func (c *cluster) updateBothAtOnce() {
	c.Helper()
	const process = "systemctl show -P InvocationID api"
	before := map[string]string{web1: c.run(web1, process), web2: c.run(web2, process)}

	update := c.script(routesPage, "service update")
	c.Log(c.run(edge, "ssh web-1 "+update+" & first=$!; ssh web-2 "+update+"; wait $first"))
	for host, id := range before {
		if c.run(host, process) == id {
			c.Errorf("the program on %s has not restarted", host)
		}
	}
}

// answeredBy checks that no request has failed, and that the answers were exactly these, in sorted order.
func (c *cluster) answeredBy(list requests, want ...string) {
	c.Helper()
	c.noneFailed(list)
	bodies := list.bodies()
	c.Logf("answers: %v", bodies)
	if got := slices.Sorted(maps.Keys(bodies)); !slices.Equal(got, want) {
		c.Errorf("the answers were %q, want %q", got, want)
	}
}

// bodies counts the answers by their text.
func (list requests) bodies() map[string]int {
	counts := map[string]int{}
	for _, r := range list {
		counts[strings.TrimSpace(r.Body)]++
	}
	return counts
}
