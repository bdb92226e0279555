package provider

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest/slowlink"
	"github.com/gossip/gossip/agent/api"
)

func TestCoordinates(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.SetMembers(web(1), web(2), web(3))
	at := func(x float64) api.Coordinate { return api.Coordinate{Vec: []float64{x, 0}, Height: 0.001} }
	agent.SetCoordinates(map[string]api.Coordinate{"n1": at(0), "web-1": at(0.01), "web-2": at(0.004)})

	s := serve(t, agent)
	s.reads("gossip_coordinates", "", attributes{"rtt_ms.web-1": "12", "rtt_ms.web-2": "6", "nearest.0": "web-2", "unknown.0": "web-3"})
	s.reads("gossip_coordinates", `"from": "web-1", "nodes": ["web-2"]`, attributes{"rtt_ms.web-2": "8"})
	s.readFails("gossip_coordinates", `"from": "web-3"`, "no network coordinate of web-3")
}

func TestCoordinatesDoNotWaitForEachMember(t *testing.T) {
	t.Parallel()
	const count = 100
	agent := newFakeAgent(t, "n1", "")
	coordinates := map[string]api.Coordinate{"n1": {Vec: []float64{0}}}
	var members []api.Member
	for i := range count {
		members = append(members, web(i+1))
		coordinates[members[i].Name] = api.Coordinate{Vec: []float64{float64(i + 1)}}
	}
	agent.SetMembers(members...)
	agent.SetCoordinates(coordinates)

	link := slowlink.Start(t, agent.Addr())
	s := serveAt(t, text(link.Addr))
	cost := link.Measure(50*time.Millisecond, func() {
		s.reads("gossip_coordinates", "", attributes{"nearest.#": "100", "rtt_ms.web-7": "7000"})
	})
	if cost.RoundTrips > count/2 {
		t.Errorf("got %v", cost)
	}
}
