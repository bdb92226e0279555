package mlprivate

import (
	"bytes"
	"errors"
	"io"
	"net"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

func TestAssumptionPrivateFields(t *testing.T) {
	t.Parallel()
	if err := checkPrivateFields(reflect.TypeFor[memberlist.Memberlist]()); err != nil {
		t.Error(err)
	}
}

func TestAssumptionNodeTable(t *testing.T) {
	t.Parallel()
	inTestbed(t, func(b testbed) {
		m := b.start(1)
		other := b.start(2)
		b.must(other.list.UpdateNode(time.Second))
		b.must(m.join(other.addr))
		var cache IncarnationCache
		b.equal("sum of the incarnations", cache.Sum(m.list), uint32(1+2))
		b.equal("state after a join", m.stateOf("m2"), memberlist.StateAlive)

		b.send(m, SuspectMessage("m1", 6, "m2"))
		b.equal("cached sum after a refutation", cache.Sum(m.list), uint32(7+2))

		b.send(m, DeadMessage("m2", 2, "m2"))
		cache.Invalidate()
		b.equal("sum after a leave", cache.Sum(m.list), uint32(7))
		b.equal("state after a leave", m.stateOf("m2"), memberlist.StateLeft)
		b.equal("nodeLock in NotifyAlive and NotifyLeave", m.locked.take(), []bool{true, true})
	})
}

func TestAssumptionSuspicionTimers(t *testing.T) {
	t.Parallel()
	inTestbed(t, func(b testbed) {
		m := b.start(1, withProbes)
		b.send(m, aliveAt("other", 2, 1))
		queue := m.list.Queue()
		calls := 0
		queue.NumNodes = func() int { calls++; return 2 }

		for _, step := range []struct {
			what     string
			message  []byte
			suspects []string
		}{
			{"a suspicion", SuspectMessage("other", 1, "m3"), []string{"other"}},
			{"its refutation", aliveAt("other", 2, 2), nil},
			{"a second suspicion", SuspectMessage("other", 2, "m3"), []string{"other"}},
			{"the failure", DeadMessage("other", 2, "m3"), nil},
		} {
			queue.Reset()
			calls = 0
			queue.GetBroadcasts(0, 1000)
			b.equal("calls of an empty queue", calls, 0)

			b.send(m, step.message)
			queue.GetBroadcasts(0, 1000)
			b.equal("calls after "+step.what, calls, 1)
			b.equal("suspects after "+step.what, m.list.Suspects(), step.suspects)
			b.equal("failed after "+step.what, m.list.HasFailed("other"), step.what == "the failure")
		}
	})
}

func TestAssumptionHealthScore(t *testing.T) {
	t.Parallel()
	inTestbed(t, func(b testbed) {
		m := b.start(1, withProbes)
		b.send(m, aliveAt("silent", 2, 1))
		m.list.SlowProbes(4)
		m.list.SlowProbes(2)
		b.equal("health score", m.list.GetHealthScore(), 3)

		// The probe begins after 1 s, and lasts 4 s.
		pass(4500 * time.Millisecond)
		b.equal("state during the probe", m.stateOf("silent"), memberlist.StateAlive)
		pass(time.Second)
		b.equal("state after the probe", m.stateOf("silent"), memberlist.StateSuspect)
	})
}

func TestAssumptionLiveSuspicion(t *testing.T) {
	t.Parallel()
	inTestbed(t, func(b testbed) {
		m := b.start(1, withProbes)
		m.list.SetSuspicion(3, 2)       // 6 s without a confirmation
		b.must(m.join(b.start(2).addr)) // a member that could confirm
		b.send(m, aliveAt("silent", 3, 1), SuspectMessage("silent", 1, "m1"))

		pass(5500 * time.Millisecond)
		b.equal("state during the suspicion", m.stateOf("silent"), memberlist.StateSuspect)
		pass(time.Second)
		b.equal("state after the suspicion", m.stateOf("silent"), memberlist.StateDead)
	})
}

func TestAssumptionMemberQueue(t *testing.T) {
	t.Parallel()
	inTestbed(t, func(b testbed) {
		m := b.start(1)
		b.must(m.join(b.start(2).addr))
		queue := m.list.Queue()
		b.equal("queued joins", queue.NumQueued(), 2)
		b.equal("size of the cluster", queue.NumNodes(), 2)

		queue.NumNodes = func() int { return 0 }
		_, _ = m.list.Ping("bare", net.UDPAddrFromAddrPort(addr(bareHost)))
		b.equal("queued joins after one packet", queue.NumQueued(), 0)
	})
}

func TestAssumptionTickerOrder(t *testing.T) {
	t.Parallel()
	inTestbed(t, func(b testbed) {
		m := b.start(1, withProbes, func(c *memberlist.Config) { c.GossipInterval = time.Second })
		b.must(m.join(b.start(2).addr))
		pass(1500 * time.Millisecond)
		m.probes.take()
		m.rooms.take()

		m.list.SetIntervals(0, 3*time.Second)
		pass(10 * time.Second)
		b.equal("probes while the first ticker is stopped", len(m.probes.take()), 0)
		b.equal("rounds of the second ticker", len(m.rooms.take()), 3)

		m.list.SetIntervals(2*time.Second, time.Hour)
		pass(11 * time.Second)
		b.equal("probes after the first ticker is restarted", len(m.probes.take()) > 0, true)

		b.must(m.list.Shutdown())
		m.list.SetIntervals(time.Second, time.Second)
		b.equal("tickers after Shutdown", len(*m.list.tickers), 0)
	})
}

func TestMissingTickerIsRefused(t *testing.T) {
	t.Parallel()
	inTestbed(t, func(b testbed) {
		c := memberlist.DefaultLANConfig()
		c.Transport = b.listen(1)
		c.LogOutput = io.Discard
		c.GossipInterval = 0
		if _, err := CreateList(c); !errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), "TickerOrder") {
			b.Errorf("got %v, want a refusal that names the assumption", err)
		}
	})
}

func TestAssumptionGossipRounds(t *testing.T) {
	t.Parallel()
	inEachFraming(t, func(b testbed, f *Framing, setUp func(*memberlist.Config)) {
		m := b.start(1, setUp, func(c *memberlist.Config) { c.GossipInterval = time.Second })
		_, _ = m.list.Ping("bare", net.UDPAddrFromAddrPort(addr(bareHost)))
		ping := b.receive()
		has := func(packet []byte, text string) bool {
			plain, _ := f.plaintext(packet[len(f.labelHead):])
			return bytes.Contains(plain, []byte(text))
		}
		b.equal("a ping carries gossip", has(ping, "meta"), true)
		b.equal("its first part has gossip", has(f.WithoutGossip(ping), "meta"), false)
		b.equal("its first part names the target", has(f.WithoutGossip(ping), "bare"), true)

		b.must(m.join(b.start(2, setUp).addr))
		m.list.Queue().Reset()
		m.rooms.take()
		pass(3 * time.Second)
		room := [2]int{CompoundOverhead, f.RoundRoom(m.list.config.UDPBufferSize)}
		b.equal("calls of GetBroadcasts in three idle rounds", m.rooms.take(), [][2]int{room, room, room})
	})
}

func TestAssumptionEmptyList(t *testing.T) {
	t.Parallel()
	inEachFraming(t, func(b testbed, _ *Framing, setUp func(*memberlist.Config)) {
		m := b.start(1, setUp)
		keep := func(n *memberlist.Node) bool { return n.Name == "m1" }
		r, err := NewStateReader(ReaderConfig{Name: "reader", Cluster: m.list.config, Dial: b.dial, Keep: keep})
		b.must(err)
		defer r.Close()

		live, userState, err := r.Read(m.addr)
		b.must(err)
		pass(time.Second)
		incarnation, _ := r.Incarnation("m1")
		b.equal("nodes that the reader got", len(live), 1)
		b.equal("size of the state", len(userState), len(m.LocalState(true)))
		b.equal("incarnation of the kept node", incarnation, uint32(1))
		b.equal("members of the peer", m.list.NumMembers(), 1)
	})
}
