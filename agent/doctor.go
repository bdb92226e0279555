package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster"
	"github.com/gossip/gossip/agent/internal/dnsbridge"
	"github.com/gossip/gossip/agent/internal/doctor"
	"github.com/gossip/gossip/agent/internal/peer"
	"github.com/gossip/gossip/agent/internal/view"
)

// doctorDNS is the time limit for the test of the DNS server.
const doctorDNS = 2 * time.Second

// answerHealth returns the state of this agent, and what it sees of the asking agent. If the body names another agent, that one
// cannot ask directly. Then the answer is about it, and it gets a packet to see whether packets from here arrive.
func (a *Agent) answerHealth(from string, body []byte, _ int) ([]byte, error) {
	if len(body) > 0 {
		from = string(body)
		a.cluster.Tester().SendTest(from)
	}
	snap := a.View().Load()
	status := a.cluster.Status()
	h := doctor.Health{
		Now: time.Now().UnixNano(), Queues: queueDepths(status), Score: status.Score, Alive: snap.Count(view.StatusAlive),
		Distrust: snap.Confidence.Distrust(), Waiting: a.handlers.Stats().Waiting,
	}
	a.cluster.Tester().Describe(&h, from)
	return json.Marshal(h)
}

func queueDepths(s cluster.Status) [3]int { return [3]int{s.Intents, s.Queries, s.Events} }

// Doctor tests the network between this agent and other members. It returns peer.ErrUnknownMember for an unknown name.
func (a *Agent) Doctor(ctx context.Context, req api.DoctorRequest) (api.DoctorResponse, error) {
	snap, node := a.View().Load(), req.Node
	var tested []*view.Member
	for _, m := range snap.Members {
		if m.Name != a.cfg.NodeName && (m.Name == node || node == "" && m.Status == view.StatusAlive) {
			tested = append(tested, m)
		}
	}
	if node != "" && node != a.cfg.NodeName && len(tested) == 0 {
		return api.DoctorResponse{}, fmt.Errorf("%w as %q", peer.ErrUnknownMember, node)
	}
	return a.cluster.Tester().Report(ctx, tested, func() doctor.Local { return a.examineSelf(ctx, snap) }), nil
}

func (a *Agent) examineSelf(ctx context.Context, snap *view.Snapshot) doctor.Local {
	handled := a.handlers.Stats()
	status := a.cluster.Status()
	l := doctor.Local{
		Name: a.cfg.NodeName, Addr: status.Addr, RPCAddr: a.rpcAddr, RPCAuth: a.rpcRestricted(), Queues: queueDepths(status),
		Score: status.Score, Alive: snap.Count(view.StatusAlive), Failed: snap.Count(view.StatusFailed),
		Isolated: snap.Confidence.Isolated, Distrust: snap.Confidence.Distrust(), Shared: doctor.SameAddress(snap, a.cfg.NodeName, status.Addr),
		Dropped: handled.Dropped + handled.Lost, Waiting: handled.Waiting,
	}
	if a.dns == nil {
		return l
	}
	l.DNSAddr = a.dns.Addr()
	ctx, cancel := context.WithTimeout(ctx, doctorDNS)
	defer cancel()
	if err := a.dns.Check(ctx); err != nil && !errors.Is(err, dnsbridge.ErrNotReady) { // that is in the view's finding
		l.DNSError = err.Error()
	}
	return l
}
