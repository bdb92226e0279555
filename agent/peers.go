package agent

import (
	"context"
	"time"

	"github.com/gossip/gossip/agent/internal/antientropy"
	"github.com/gossip/gossip/agent/internal/crash"
	"github.com/gossip/gossip/agent/internal/gossip"
	"github.com/gossip/gossip/agent/internal/peer"
	"github.com/gossip/gossip/agent/internal/rollback"
)

// streamWait is the time limit for a TCP request and its answer.
const streamWait = 3 * time.Second

// openPeers creates the channel for requests between gossip agents. It works once gossip runs.
func (a *Agent) openPeers() {
	a.peers = peer.New(peer.Config{Self: a.cfg.NodeName, Find: a.findPeer, Log: a.logs.Logger("peer")})
	a.peers.Handle(peer.KindReceipt, a.answerReceipt)
	a.peers.Handle(peer.KindUndamp, a.answerUndamp)
	a.peers.Handle(peer.KindHistory, a.answerHistory)
	a.peers.Handle(peer.KindHealth, a.answerHealth)
	a.peers.Handle(peer.KindEvents, a.answerEvents)
	a.peers.Handle(peer.KindCompare, a.kv.Answer)
	a.peers.Handle(peer.KindEntry, a.kv.AnswerStatus)
	// Registered before gossip, so that it stops after it. Stopping the network ends pending
	// requests.
	a.onStop("peers", func(context.Context) error {
		a.peers.Stop()
		return nil
	})
}

// startPeers begins to answer requests, to compare digests, and to detect crashes.
func (a *Agent) startPeers(refusals crash.Refusals) {
	comparer := &antientropy.Comparer{
		View: a.view, Core: a.core, Network: a.gossip, Peers: a.peers, Kind: peer.KindDigest,
		Entries:       func() uint64 { return uint64(a.kv.Digest()) },
		EntriesDiffer: a.kv.Differs,
		EventsDiffer:  a.eventRepair.differs,
	}
	detector := &crash.Detector{
		View: a.view, Network: a.gossip, Refusals: refusals, Peers: a.peers, Kind: peer.KindConnect,
		Dialed: a.trustTracker.dialed, Closed: a.trustTracker.closed,
	}
	if !gossip.HasSerfTiming(a.cfg.Profile) {
		detector.Grace = a.cfg.RestartGrace
	}
	a.peers.Handle(peer.KindDigest, comparer.Answer)
	a.peers.Handle(peer.KindConnect, detector.Answer)
	rollbacks := rollback.New(rollback.Config{
		View: a.view, ProbeKind: peer.KindEntry, HintKind: peer.KindRollback, Log: a.logs.Logger("services"),
		Ask: func(ctx context.Context, member string, kind uint8, body []byte) error {
			_, err := a.peers.Call(ctx, member, kind, body, peer.Options{})
			return err
		},
	})
	a.peers.Handle(peer.KindRollback, rollbacks.Answer)
	a.peers.Start(a.gossip)
	a.spawn(func() { rollbacks.Run(a.life) })
	a.spawn(func() { comparer.Run(a.life) })
	a.spawn(func() { detector.Run(a.life) })
}

func (a *Agent) findPeer(name string) (peer.Member, bool) {
	m, ok := a.view.Load().Member(name)
	if !ok {
		return peer.Member{}, false
	}
	return peer.Member{Addr: m.AddrPort(), GossipAgent: m.RunsGossip()}, true
}
