package agent

import (
	"context"
	"errors"
	"time"

	"github.com/gossip/gossip/agent/internal/antientropy"
	"github.com/gossip/gossip/agent/internal/crash"
	"github.com/gossip/gossip/agent/internal/gossip"
	"github.com/gossip/gossip/agent/internal/peer"
	"github.com/gossip/gossip/agent/internal/rollback"
)

// The kinds of requests between gossip agents. Numbers are never reused.
const (
	kindReceipt uint8 = 1 // receipt of a user event: receipt.ID, api.EventReceipt
	kindHistory uint8 = 2 // events of a member: name, history.Record
	kindHealth  uint8 = 3 // state of the other agent: nothing or a name, doctor.Health
	kindEvents  uint8 = 4 // which recent user events the asker lacks: package repair
	kindCompare uint8 = 5 // which entries the asker lacks: package kv
	kindEntry   uint8 = 6 // what the other agent has of a key, and its handlers: key, entryStatus
	kindDigest  uint8 = 7 // digest of the state: package antientropy
	kindConnect uint8 = 8 // whether a member refuses connections: package crash

	kindRollback uint8 = 16 // a member has changed its release: package rollback
)

// streamWait is the time limit for a TCP request and its answer.
const streamWait = 3 * time.Second

// openPeers creates the channel for requests between gossip agents. It works once gossip runs.
func (a *Agent) openPeers() {
	a.peers = peer.New(peer.Config{Self: a.cfg.NodeName, Find: a.findPeer, Log: a.logs.Logger("peer")})
	a.peers.Handle(kindReceipt, a.answerReceipt)
	a.peers.Handle(kindHistory, a.answerHistory)
	a.peers.Handle(kindHealth, a.answerHealth)
	a.peers.Handle(kindEvents, a.answerEvents)
	a.peers.Handle(kindCompare, func(from string, question []byte, room int) ([]byte, error) {
		return a.kv.sync.Answer(from, question, max(room, peer.MaxPacket)) // above that, the member asks again by TCP
	})
	a.peers.Handle(kindEntry, a.answerEntry)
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
		View: a.view, Core: a.core, Network: a.gossip, Peers: a.peers, Kind: kindDigest,
		Entries:       func() uint64 { return uint64(a.kv.Digest()) },
		EntriesDiffer: a.kv.sync.Differs,
		EventsDiffer:  a.eventRepair.differs,
	}
	detector := &crash.Detector{
		View: a.view, Network: a.gossip, Refusals: refusals, Peers: a.peers, Kind: kindConnect,
		Dialed: a.trustTracker.dialed,
	}
	if !gossip.HasSerfTiming(a.cfg.Profile) {
		detector.Grace = a.cfg.RestartGrace
	}
	a.peers.Handle(kindDigest, comparer.Answer)
	a.peers.Handle(kindConnect, detector.Answer)
	rollbacks := rollback.New(rollback.Config{
		View: a.view, ProbeKind: kindEntry, HintKind: kindRollback, Log: a.logs.Logger("services"),
		Ask: func(ctx context.Context, member string, kind uint8, body []byte) error {
			_, err := a.peers.Ask(ctx, member, kind, body, peer.Options{})
			if errors.Is(err, peer.ErrNoAnswer) {
				_, err = a.peers.AskLarge(ctx, member, kind, body)
			}
			return err
		},
	})
	a.peers.Handle(kindRollback, rollbacks.Answer)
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

// askWithFallback sends a request by UDP, and by TCP if there is no answer or if it does not fit into
// a packet.
func (a *Agent) askWithFallback(ctx context.Context, name string, kind uint8, body []byte, o peer.Options) (peer.Reply, error) {
	r, err := a.peers.Ask(ctx, name, kind, body, o)
	if !errors.Is(err, peer.ErrNoAnswer) && !errors.Is(err, peer.ErrTooLong) || ctx.Err() != nil {
		return r, err
	}
	ctx, cancel := context.WithTimeout(ctx, streamWait)
	defer cancel()
	if r, err2 := a.peers.AskLarge(ctx, name, kind, body); err2 == nil {
		return r, nil
	}
	return r, err
}
