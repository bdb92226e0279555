//go:build long && linux

// Package clients runs real programs with the settings of docs/reference/dns/clients.md, and judges by
// what they get.
package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
)

const (
	outage        = 20 * time.Second
	recoveryLimit = 5 * time.Second
	hangLimit     = 10 * time.Second
)

const drainAndStop = "sudo gossip service drain -wait on; sudo systemctl stop " + units

// faults each take one instance away, and bring it back.
var faults = []struct {
	name       string
	begin, end func(c *cluster, host string)
}{
	{"drain",
		func(c *cluster, host string) { c.run(host, drainAndStop) },
		func(c *cluster, host string) {
			c.run(host, "sudo systemctl start "+units+"; until curl -fs localhost:8080; do sleep 0.1; done; sudo gossip service drain off")
		}},
	{"failed check",
		func(c *cluster, host string) { c.run(host, "curl -fX POST localhost:8080/break") },
		func(c *cluster, host string) { c.run(host, "curl -fX POST localhost:8080/repair") }},
	{"silent host",
		func(c *cluster, host string) { c.power("cut", host) },
		func(c *cluster, host string) { c.power("start", host) }},
}

func TestClients(t *testing.T) {
	c := boot(t)
	first, second := []string{"web-1", "web-2", "web-3"}, []string{"edge-2", "db", "outside"}

	// All clients start before the names exist.
	for _, p := range slices.Concat(pagePrograms, caresPrograms) {
		c.clients = append(c.clients, c.start(p))
	}
	c.await("a first request", func(cl *client) bool { return len(cl.lostSince(time.Time{})) > 0 })
	c.publish(first[0])
	c.awaitAnswers(first[0])
	c.settle("late name")

	c.outage(first[0])
	for _, cl := range c.clients[len(pagePrograms):] {
		c.check(cl.input.Close())
	}
	c.clients = c.clients[:len(pagePrograms)]

	c.publish(first[1:]...)
	c.awaitAnswers(first...)
	c.settle("further instances")

	// A client may use only one instance, so each gets each fault.
	for _, fault := range faults {
		for i, host := range first {
			c.judge(fault.name, host, func() {
				fault.begin(c, host)
				c.awaitAnswers(slices.Delete(slices.Clone(first), i, i+1)...)
				c.settle(fault.name)
				fault.end(c, host)
				c.awaitAnswers(first...)
			})
		}
	}

	c.judge("replacement", "all hosts", func() {
		c.publish(second...)
		c.awaitAnswers(slices.Concat(first, second)...)
		c.runOnEach(first, drainAndStop)
		for _, host := range first {
			c.power("poweroff", host)
		}
	})

	for _, cl := range c.clients {
		for _, r := range cl.since(time.Time{}) {
			if r.took > hangLimit {
				t.Errorf("%s hangs:%v", cl.name, r)
			}
		}
	}
}

// outage stops the only instance, and measures how long the clients fail after its name has returned.
func (c *cluster) outage(host string) {
	c.run(host, "sudo systemctl stop "+units)
	c.awaitAnswers()
	end := time.Now().Add(outage)
	c.await("the outage", func(cl *client) bool { return len(cl.lostSince(end)) > 0 })

	c.run(host, "sudo systemctl start "+units)
	c.awaitAnswers(host)
	returned := time.Now()
	c.settle("outage")

	for _, cl := range c.clients {
		var took time.Duration
		for _, r := range cl.lostSince(returned) {
			took = r.start.Add(r.took).Sub(returned)
		}
		c.Logf("after the outage, %s fails for %.1f s", cl.name, took.Seconds())
		if took > max(recoveryLimit, cl.recovers) {
			c.Errorf("%s recovers late:%v", cl.name, cl.lostSince(returned))
		}
	}
}

// judge compares the requests that each client loses in a situation with the page's limit.
func (c *cluster) judge(situation, place string, happen func()) {
	start := time.Now()
	happen()
	c.settle(situation)

	var counts []string
	for _, cl := range c.clients {
		lost := cl.lostSince(start)
		if len(lost) > 0 {
			counts = append(counts, fmt.Sprint(cl.name, " ", len(lost)))
		}
		if allowed := c.page.allowedLoss(cl.name, situation); len(lost) > allowed {
			c.Errorf("%s on %s: %s loses more than %d requests:%v", situation, place, cl.name, allowed, lost)
		}
	}
	c.Logf("%s on %s, %.0f s: lost %q", situation, place, time.Since(start).Seconds(), counts)
}

// settle waits until each client has had so many new answers in a row that a client with turns has
// asked each instance twice.
func (c *cluster) settle(situation string) {
	const row = 6
	start := time.Now()
	c.await(situation, func(cl *client) bool {
		requests := cl.since(start)
		return len(requests) >= row && !slices.ContainsFunc(requests[len(requests)-row:], request.lost)
	})
}

// await waits until a condition holds for all clients.
func (c *cluster) await(situation string, condition func(*client) bool) {
	ctx, cancel := context.WithTimeout(c.Context(), 45*time.Second)
	defer cancel()
	c.check(harness.Eventually(ctx, func() error {
		var errs []error
		for _, cl := range c.clients {
			if !condition(cl) {
				recent := cl.since(time.Now().Add(-timeout))
				errs = append(errs, fmt.Errorf("%s: %s gets%v\n%s", situation, cl.name, recent, cl.lastLog()))
			}
		}
		return errors.Join(errs...)
	}))
}
