package agent_test

import (
	"net"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
)

// Entries and probes arrive on one socket. An agent whose store is busy still answers probes, and
// merges the entries later.
func TestProbesPassABusyStore(t *testing.T) {
	t.Parallel()
	agents := agenttest.Cluster(t, "n", 2, nil)
	busy, writer := agents[0], agents[1]
	writeEntry(t, writer, "a", "1")
	waitEntries(t, busy, "a=1")
	conn, err := net.Dial("udp", busy.GossipAddr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	agent.HoldStore(busy, func() {
		writeEntry(t, writer, "a", "2")
		const ping = "\x00\x81\xa5SeqNo\x07"
		for answers, began := 0, time.Now(); answers < 3; {
			if time.Since(began) > 30*time.Second {
				t.Fatal("the agent does not answer probes")
			}
			_, _ = conn.Write([]byte(ping))
			_ = conn.SetReadDeadline(time.Now().Add(time.Second))
			if _, err := conn.Read(make([]byte, 2048)); err == nil {
				answers++
			}
		}
	})
	waitEntries(t, busy, "a=2")
}
