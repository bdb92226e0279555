package gossip

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// rounds runs a piggyback sender while f queues messages, and returns the times of its pings.
func rounds(t *testing.T, members int, f func(*piggyback)) (pings []time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		r := peerList{self: "self"}
		for _, n := range nodes(members, 5) {
			r.put(n)
		}
		start := time.Now()
		c := newPiggyback(&r, 3, func(peer) { pings = append(pings, time.Since(start)) })
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			c.run(ctx)
		}()
		f(c)
		synctest.Wait()
		stop()
		<-done
	})
	return pings
}

func TestCourierGoesAtOnce(t *testing.T) {
	t.Parallel()
	pings := rounds(t, 20, func(c *piggyback) {
		time.Sleep(time.Minute)
		c.wake()
	})
	if len(pings) != 3 || pings[2] != time.Minute {
		t.Errorf("pings at %v", pings)
	}
}

// Many messages at once do not cause many packets.
func TestCourierIsBounded(t *testing.T) {
	t.Parallel()
	const seconds = 60
	pings := rounds(t, 20, func(c *piggyback) {
		for range 1000 * seconds {
			c.wake()
			time.Sleep(time.Millisecond)
		}
	})
	if n := len(pings) / 3; n < piggybackRate*seconds || n > piggybackRate*seconds+piggybackBurst {
		t.Errorf("%d rounds in %d seconds", n, seconds)
	}
}

func TestCourierHurries(t *testing.T) {
	t.Parallel()
	pings := rounds(t, 20, func(c *piggyback) {
		first, second := c.expedite(), c.expedite()
		time.Sleep(50 * time.Millisecond)
		first()
		time.Sleep(50 * time.Millisecond)
		second()
		time.Sleep(time.Minute)
	})
	if n := len(pings) / 3; n < 5 || n > 9 || pings[len(pings)-1] > 150*time.Millisecond {
		t.Errorf("%d rounds, the last at %v", n, pings[len(pings)-1])
	}
}

// Waiting messages cost nothing while there are no other members. They are sent as soon as one
// joins.
func TestCourierAlone(t *testing.T) {
	t.Parallel()
	pings := rounds(t, 0, func(c *piggyback) {
		defer c.expedite()()
		time.Sleep(time.Minute)
		c.peerList.put(nodes(1, 6)[0])
		c.wake()
		time.Sleep(time.Second)
	})
	if len(pings) < 10 || pings[0] != time.Minute {
		t.Errorf("%d pings", len(pings))
	}
}

// If a member suspects this agent, it gets a direct refutation.
func TestCourierAnswers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := peerList{self: "self"}
		for _, n := range nodes(20, 5) {
			r.put(n)
		}
		var pinged []string
		c := newPiggyback(&r, 1, func(p peer) { pinged = append(pinged, p.name) })
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			c.run(ctx)
		}()
		for range 100 * piggybackBurst {
			c.suspected("v5-007")
			c.suspected("stranger")
			time.Sleep(time.Millisecond)
		}
		stop()
		<-done
		if len(pinged) == 0 || pinged[0] != "v5-007" {
			t.Fatalf("pinged %v", pinged)
		}
		if most := piggybackBurst * (refuteRounds + 1) * 2; len(pinged) > most {
			t.Errorf("%d pings, more than %d", len(pinged), most)
		}
	})
}
