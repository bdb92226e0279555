package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/dnsbridge"
	"github.com/gossip/gossip/agent/internal/doctor"
	"github.com/gossip/gossip/agent/internal/peer"
	"github.com/gossip/gossip/agent/internal/state"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
)

const (
	doctorQuery = 3 * time.Second // for the answer to a query
	doctorDNS   = 2 * time.Second
)

// answerHealth returns the state of this agent, and what it sees of the asking agent. If the body names another agent, that one
// cannot ask directly. Then the answer is about it, and it gets a packet to see whether packets from here arrive.
func (a *Agent) answerHealth(from string, body []byte, _ int) ([]byte, error) {
	if len(body) > 0 {
		from = string(body)
		a.peers.SendTest(from)
	}
	snap := a.view.Load()
	h := doctor.Health{
		Now: time.Now().UnixNano(), Queues: a.queueDepths(), Score: a.gossip.HealthScore(), Alive: snap.Count(view.StatusAlive),
		Distrust: snap.Confidence.Distrust(), Waiting: a.handlers.Stats().Waiting,
	}
	a.tester().Describe(&h, from)
	return json.Marshal(h)
}

func (a *Agent) queueDepths() [3]int {
	return [3]int{a.gossip.QueueDepth(state.QueueIntent), a.gossip.QueueDepth(state.QueueQuery), a.gossip.QueueDepth(state.QueueEvent)}
}

// Doctor tests the network between this agent and other members. It returns peer.ErrUnknownMember for an unknown name.
func (a *Agent) Doctor(ctx context.Context, req api.DoctorRequest) (api.DoctorResponse, error) {
	snap, node := a.view.Load(), req.Node
	var tested []*view.Member
	for _, m := range snap.Members {
		if m.Name != a.cfg.NodeName && (m.Name == node || node == "" && m.Status == view.StatusAlive) {
			tested = append(tested, m)
		}
	}
	if node != "" && node != a.cfg.NodeName && len(tested) == 0 {
		return api.DoctorResponse{}, fmt.Errorf("%w as %q", peer.ErrUnknownMember, node)
	}
	return a.tester().Report(ctx, tested, func() doctor.Local { return a.examineSelf(ctx, snap) }), nil
}

func (a *Agent) tester() *doctor.Tester {
	return &doctor.Tester{
		Self: a.cfg.NodeName, Network: a.gossip, View: a.view.Load, SendTest: a.peers.SendTest, Query: a.testQuery,
		Ask: func(ctx context.Context, name string, body []byte, o peer.Options) (peer.Reply, error) {
			return a.peers.Ask(ctx, name, peer.KindHealth, body, o)
		},
	}
}

func (a *Agent) examineSelf(ctx context.Context, snap *view.Snapshot) doctor.Local {
	handled := a.handlers.Stats()
	l := doctor.Local{
		Name: a.cfg.NodeName, Addr: a.gossip.Addr(), RPCAddr: a.rpcAddr, RPCAuth: a.rpcRestricted(), Queues: a.queueDepths(),
		Score: a.gossip.HealthScore(), Alive: snap.Count(view.StatusAlive), Failed: snap.Count(view.StatusFailed),
		Isolated: snap.Confidence.Isolated, Distrust: snap.Confidence.Distrust(), Shared: doctor.SameAddress(snap, a.cfg.NodeName, a.gossip.Addr()),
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

// testQuery sends a member a query by gossip.
func (a *Agent) testQuery(ctx context.Context, name string) doctor.Answer {
	if m, ok := a.view.Load().Member(name); !ok || m.Status != view.StatusAlive {
		return doctor.Unknown
	}
	q, err := a.core.Query(ctx, state.Query{
		Name: wire.InternalPrefix + "ping", Internal: true, FilterNodes: []string{name}, WantAck: true, Timeout: doctorQuery,
	})
	if err != nil {
		return doctor.Unknown
	}
	defer q.Cancel()
	for {
		select {
		case answer, open := <-q.Answers:
			if !open {
				return doctor.No
			}
			if answer.From == name {
				return doctor.Yes
			}
		case <-ctx.Done():
			return doctor.Unknown
		}
	}
}
