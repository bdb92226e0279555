package gossip_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/gossip"
)

// The agents are in separate networks, so they learn of each other only from the difference.
func TestDifferenceBringsMembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		large, small := startCluster(t, 30, "lan"), startCluster(t, 1, "lan")
		defer large.stop()
		defer small.stop()
		time.Sleep(10 * time.Millisecond)
		knows, lacks := large.nodes[0].gossip, small.nodes[0].gossip
		merges := func(room int) bool {
			answer, err := knows.AnswerSummary("", lacks.Summary(), room)
			if err != nil || len(answer) > room {
				t.Fatalf("%d bytes for a room of %d: %v", len(answer), room, err)
			}
			defer synctest.Wait()
			return lacks.MergeDifference(addr(0).String(), answer)
		}
		if merges(500) || lacks.NumAlive() != 1 {
			t.Error("a difference that does not fit needs the whole state")
		}
		if !merges(4000) || lacks.NumAlive() != 30 {
			t.Errorf("%d members after the difference", lacks.NumAlive())
		}
		if merges(4000) {
			t.Error("equal lists need the whole state")
		}
		large.start(30, "lan")
		time.Sleep(10 * time.Millisecond)
		incarnation, _ := knows.Incarnation("n007")
		knows.MarkFailed("n007", incarnation, "it is silent")
		if synctest.Wait(); merges(4000) {
			t.Error("a missed failure needs the whole state")
		}
	})
}

// redirected sends the packets for one address into another network.
type redirected struct {
	gossip.Transport
	other gossip.Transport
}

func (r redirected) WriteTo(packet []byte, to string) (time.Time, error) {
	if to == addr(99).String() {
		return r.other.WriteTo(packet, addr(0).String())
	}
	return r.Transport.WriteTo(packet, to)
}

func TestDifferenceSendsMembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		large, small := startCluster(t, 0, "lan"), startCluster(t, 1, "lan")
		defer large.stop()
		defer small.stop()
		bridge, err := small.net.Listen(addr(99))
		if err != nil {
			t.Fatal(err)
		}
		defer bridge.Shutdown()
		large.change = func(cfg *gossip.Config) { cfg.Transport = redirected{cfg.Transport, bridge} }
		for i := range 30 {
			large.start(i, "lan")
		}
		time.Sleep(10 * time.Millisecond)
		knows, lacks := large.nodes[0].gossip, small.nodes[0].gossip
		answer, _ := lacks.AnswerSummary("", knows.Summary(), 4000)
		merged := knows.MergeDifference(addr(99).String(), answer)
		if time.Sleep(10 * time.Millisecond); !merged || lacks.NumAlive() != 30 {
			t.Errorf("merged: %t; the other agent has %d members", merged, lacks.NumAlive())
		}
	})
}

func TestInvalidDifferences(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 1, "lan")
		defer c.stop()
		g := c.nodes[0].gossip
		if _, err := g.AnswerSummary("", []byte("abcde"), 4000); err == nil {
			t.Error("a summary of five bytes was answered")
		}
		for name, answer := range map[string]string{
			"nothing":              "",
			"a part of a hash":     "\x81\xa7Unknown\xa1x",
			"an empty message":     "\x81\xa5Alive\x91\xa0",
			"a compressed message": "\x81\xa5Alive\x91\xa1\x09",
			"a list that is cut":   "\x81\xa5Alive\xdd\xff\xff\xff\xff",
		} {
			if g.MergeDifference(addr(1).String(), []byte(answer)) {
				t.Errorf("%s was accepted", name)
			}
		}
	})
}

func FuzzDifferences(f *testing.F) {
	for _, seed := range []string{"", "abcd", "\x82\xa7Unknown\xa4abcd\xa5Alive\x91\xa9\x04\x81\xa4Node\xa1a"} {
		f.Add([]byte(seed), 4000)
	}
	f.Fuzz(func(t *testing.T, data []byte, room int) {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, 1, "lan")
			defer c.stop()
			g := c.nodes[0].gossip
			answer, _ := g.AnswerSummary("", data, room)
			g.MergeDifference(addr(1).String(), answer)
			g.MergeDifference(addr(1).String(), data)
			if synctest.Wait(); g.NumAlive() == 0 {
				t.Error("the agent has lost itself")
			}
		})
	})
}
