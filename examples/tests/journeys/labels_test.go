//go:build long

package journeys

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	// shopRoute is the URL of the containers behind HAProxy.
	shopRoute = "http://shop.example.com/"

	// routeTime is how long after its start the first container of a service must get requests.
	routeTime = 5 * time.Second
)

// TestLabels follows the guide's page on containers.
func TestLabels(t *testing.T) { runJourney(t, (*cluster).labelsJourney) }

// labelsJourney follows the page on containers. No request may fail.
func (c *cluster) labelsJourney() {
	c.needCompose2()
	c.startWatchers()
	for _, host := range []string{web1, web2} {
		c.installCompose2(host)
	}
	c.enter(labelsPage, "docker build", web1, web2)

	c.enter(labelsPage, "compose.yaml <<", web1)
	c.routedInTime()
	// The web server of the page does not accept POST.
	j := &journey{cluster: c, members: allHosts, load: c.startLoad(shopRoute + "?get")}
	c.enter(labelsPage, "compose.yaml <<", web2)
	j.usesContainers(4, "v1")
	c.observe(labelsPage, "service ls", edge)
	c.observe(labelsPage, "curl -s", edge)
	c.await(web1, "sudo gossip containers ls", "shop-web-2")

	j.take([]step{
		{"scale up", func() {
			c.enter(labelsPage, "web=4", web1, web2)
			j.usesContainers(8, "v1")
		}},
		{"scale down", func() {
			c.Log(c.enter(labelsPage, "web=2", web1, web2))
			j.usesContainers(4, "v1")
		}},
		{"update", func() {
			update := "'set -e\n" + c.adapt(labelsPage, "sed -i") + "'"
			c.Log(c.run(edge, "ssh web-1 "+update+" & first=$!; ssh web-2 "+update+"; wait $first"))
			j.usesContainers(4, "v2")
		}},
		{"reboots", func() {
			c.runLong(outside, c.script(recipes, "/run/rebooting"))
			j.usesContainers(4, "v2")
		}},
	})
}

// startWatchers starts the cluster and Docker, and takes the first step of the page on containers.
func (c *cluster) startWatchers() {
	for _, host := range []string{web1, web2} {
		if err := c.startDocker(host); err != nil {
			c.Skip(err)
		}
	}
	c.startCluster(func() {})
	c.enter(labelsPage, "containers on", web1, web2)
	c.enter(labelsPage, "-routes", edge)
	c.run(outside, "echo 10.0.0.13 shop.example.com | sudo tee -a /etc/hosts")
}

// routedInTime waits for the first answer. It counts from the start of the first container on web-1,
// which is before that container listens.
func (c *cluster) routedInTime() {
	c.run(outside, "until curl -fs "+shopRoute+"; do sleep 0.05; done")
	answered := time.Now()

	first := c.run(web1, "docker inspect -f '{{.State.StartedAt}}' $(docker ps -q) | sort | sed -n 1p")
	started, err := time.Parse(time.RFC3339Nano, first)
	check(c.T, err)
	took := answered.Sub(started)
	c.Logf("HAProxy served the project %.1f s after its start", took.Seconds())
	if took > routeTime {
		c.Errorf("that is more than %v", routeTime)
	}
}

// usesContainers checks that the web hosts have a number of containers. It waits until these are the
// only instances, and all answer with a version.
func (j *journey) usesContainers(count int, version string) {
	j.Helper()
	var want []string
	for id := range strings.FieldsSeq(j.run(web1, "docker ps -aq") + " " + j.run(web2, "docker ps -aq")) {
		want = append(want, version+" in "+id)
	}
	if len(want) != count {
		j.Fatalf("the containers are %q, want %d", want, count)
	}
	j.awaitAnswers(want...)
	j.await(edge, fmt.Sprintf("gossip service ls -all shop | grep -c docker: | grep -x %d", count), "")
}

// awaitAnswers waits until the load gets exactly these answers within a second. No request may fail
// until then.
func (j *journey) awaitAnswers(want ...string) {
	j.Helper()
	poll(j.T, func() error {
		j.noneFailed(j.load.until(time.Now()))
		return j.nextAnswers(want)
	})
}

// nextAnswers returns an error unless the next second has exactly these answers. No request may fail.
func (j *journey) nextAnswers(want []string) error {
	j.Helper()
	list := j.load.until(time.Now().Add(time.Second))
	j.noneFailed(list)
	slices.Sort(want)
	if got := slices.Sorted(maps.Keys(list.bodies())); !slices.Equal(got, want) {
		return fmt.Errorf("the answers are %q, want %q", got, want)
	}
	return nil
}
