//go:build long

package sim

import (
	"math"
	"testing"
	"testing/synctest"
	"time"
)

// TestModelAgrees compares the model with the real memberlist: idle agents must send
// as many packets and bytes, and events must take as long.
func TestModelAgrees(t *testing.T) {
	t.Parallel()
	const agents = 30
	timing := SerfLAN()
	timing.Compare = true // as in all profiles of gossip agents
	model := Measure(agents, 1, timing, LAN(), ignore)
	synctest.Test(t, func(t *testing.T) {
		s := newMemberlistCluster(t, 1, agents, "serf-lan")
		defer s.stopAll()
		script, err := parseScenario("start 30 stagger=50ms\nexpect converge within 2m\nrun 1m")
		if err != nil {
			t.Fatal(err)
		}
		if err := script.Run(s); err != nil {
			t.Fatal(err)
		}
		before := s.net.Counters()
		const span = 2 * time.Minute
		time.Sleep(span)
		after := s.net.Counters()
		per := agents * span.Seconds()
		compare := func(what string, model, real, tolerance float64) {
			t.Helper()
			t.Logf("%s: model %.2f, engine %.2f", what, model, real)
			if math.Abs(model-real) > tolerance*real {
				t.Errorf("%s: model %.2f, engine %.2f", what, model, real)
			}
		}
		const headers = 28
		packets := float64(after.Packets-before.Packets) / per
		bytes := float64(after.PacketBytes-before.PacketBytes)/per + headers*packets
		compare("packets a second", model.Idle.PacketsPerSecond, packets, 0.05)
		compare("bytes a second in packets", model.Idle.BytesPerSecond*(1-model.Idle.StreamShare), bytes, 0.1)

		// Exchanges of state are too rare for an average, so the test starts one.
		w := New(Config{Nodes: agents, Timing: SerfLAN(), Network: LAN()})
		w.StartAll(0)
		s.at(0).gossip.Exchange(s.Name(1), addr(1).String())
		compare("bytes of an exchange of state", float64(2*w.nodes[0].localState().bytes), float64(s.net.Counters().StreamBytes-after.StreamBytes), 0.35)

		start := time.Now()
		if err := s.Event(3, "x"); err != nil {
			t.Fatal(err)
		}
		for id := 0; id < agents; {
			if s.log.Had(id, "x") {
				id++
				continue
			}
			time.Sleep(time.Millisecond)
		}
		compare("milliseconds for an event", float64(model.Event.All.Milliseconds()), float64(time.Since(start).Milliseconds()), 1)
	})
}
