package members

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
)

// These tests do not run in parallel: they measure packets in real time, and busy tests
// of this package can delay an answer beyond its timeout.

// levels formats the findings about a member as one line.
func levels(list []api.Finding) string {
	var out []string
	for _, f := range list {
		out = append(out, f.Check+"="+string(f.Level))
	}
	return strings.Join(out, " ")
}

func TestDoctorOfTheHealthy(t *testing.T) {
	for name, change := range map[string]func(*agent.Config){
		"in the clear": func(cfg *agent.Config) { cfg.DNSAddr = "127.0.0.1:0" },
		"encrypted":    func(cfg *agent.Config) { cfg.EncryptKey, cfg.Profile = "MDEyMzQ1Njc4OWFiY2RlZg==", "lan" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			agents := nodetest.Cluster(t, "h", 3, func(_ int, cfg *agent.Config) { change(cfg) })
			resp, err := nodetest.Dial(t, agents[0]).Doctor(t.Context(), api.DoctorRequest{})
			if err != nil || !resp.Healthy || len(resp.Members) != 2 || len(resp.Verdict) != 1 {
				t.Fatalf("got %+v, %v", resp, err)
			}
			for _, m := range resp.Members {
				if got := levels(m.Findings); !strings.HasPrefix(got, "udp=ok tcp=ok size=ok clock=ok address=ok ") {
					t.Errorf("%s: %s: %+v", m.Node, got, m.Findings)
				}
			}
			if got := levels(resp.Local); !strings.Contains(got, "rpc=ok dns=ok") {
				t.Errorf("ourselves: %s", got)
			}
			if !strings.Contains(resp.Members[0].Findings[2].Text, "1472 bytes pass both ways") {
				t.Errorf("size: %+v", resp.Members[0].Findings[2])
			}
			if resp, err = agents[0].Session().Doctor(t.Context(), api.DoctorRequest{Node: "h-2"}); err != nil || len(resp.Members) != 1 || resp.Members[0].Node != "h-2" {
				t.Errorf("one: got %+v, %v", resp, err)
			}
			if resp, err = agents[0].Session().Doctor(t.Context(), api.DoctorRequest{Node: "h-1"}); err != nil || len(resp.Members) != 0 || !resp.Healthy {
				t.Errorf("itself: got %+v, %v", resp, err)
			}
			if _, err = agents[0].Session().Doctor(t.Context(), api.DoctorRequest{Node: "nobody"}); err == nil || !strings.Contains(err.Error(), `no such member as "nobody"`) {
				t.Errorf("nobody: got %v", err)
			}
		})
	}
}

func TestDoctorOfTheDead(t *testing.T) {
	agents := nodetest.Cluster(t, "x", 2, nil)
	nodetest.Stop(t, agents[1])
	resp, err := agents[0].Session().Doctor(t.Context(), api.DoctorRequest{Node: "x-2"})
	if err != nil || resp.Healthy {
		t.Fatalf("got %+v, %v", resp, err)
	}
	if got := levels(resp.Members[0].Findings); got != "udp=fault tcp=fault" {
		t.Errorf("got %s", got)
	}
	if text := resp.Members[0].Findings[1].Text; !strings.Contains(text, "no program listens on") {
		t.Errorf("got %q", text)
	}
}

// TestDoctorOfTheReplaced: another agent uses the address of a dead member. Its answers do not
// count for that member.
func TestDoctorOfTheReplaced(t *testing.T) {
	agents := nodetest.Cluster(t, "r", 2, nil)
	address := agents[1].GossipAddr()
	nodetest.Stop(t, agents[1])
	heir := nodetest.Start(t, "heir", func(cfg *agent.Config) { cfg.Bind, cfg.StartJoin = address, []string{agents[0].GossipAddr()} })
	nodetest.WaitMembers(t, agents[0], 1, "failed")
	resp, err := agents[0].Session().Doctor(t.Context(), api.DoctorRequest{Node: "r-2"})
	if err != nil || resp.Healthy || len(resp.Members[0].Findings) != 1 || resp.Members[0].Findings[0].Text != "heir answers at "+address+", not r-2" {
		t.Errorf("got %+v, %v", resp, err)
	}
	if resp, err = agents[0].Session().Doctor(t.Context(), api.DoctorRequest{Node: "heir"}); err != nil || !resp.Healthy {
		t.Errorf("%s: got %+v, %v", heir.GossipAddr(), resp, err)
	}
}

func TestDoctorWithSerf(t *testing.T) {
	resp, err := withSerf(t, nil).Session().Doctor(t.Context(), api.DoctorRequest{})
	if err != nil || len(resp.Members) != 1 || !resp.Members[0].Serf {
		t.Fatalf("got %+v, %v", resp, err)
	}
	if got := levels(resp.Members[0].Findings); got != "udp=ok tcp=ok query=ok" || !resp.Healthy {
		t.Errorf("got %s: %+v", got, resp)
	}
}
