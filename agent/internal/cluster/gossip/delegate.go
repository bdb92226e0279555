package gossip

import (
	"bytes"
	"net/netip"
	"time"

	"github.com/hashicorp/go-metrics"
	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/wire"
)

// delegate is the Gossip in the role of memberlist's delegates. Its methods are called from
// memberlist's goroutines, those about nodes with memberlist's lock held: they copy, post and
// return.
type delegate Gossip

var (
	_ memberlist.Delegate         = (*delegate)(nil)
	_ memberlist.EventDelegate    = (*delegate)(nil)
	_ memberlist.ConflictDelegate = (*delegate)(nil)
	_ memberlist.PingDelegate     = (*delegate)(nil)
)

// NodeMeta returns the encoded tags.
func (d *delegate) NodeMeta(limit int) []byte {
	meta := *d.meta.Load()
	if len(meta) > limit {
		// UpdateMeta and the configuration check the size, so this cannot be reached with the limit
		// that memberlist has; an empty meta is what every peer can still read.
		return nil
	}
	return meta
}

// NotifyMsg receives a message or a batch of messages. It passes requests between agents and
// entries to their callbacks, and posts Serf's messages to the inbox. memberlist reuses buf after
// the call.
func (d *delegate) NotifyMsg(buf []byte) {
	if len(buf) == 0 {
		return
	}
	metrics.AddSample([]string{"serf", "msgs", "received"}, float32(len(buf)))
	if wire.IsPeerMessage(buf) {
		if d.cfg.PeerMessage != nil {
			d.cfg.PeerMessage(buf)
		}
		return
	}

	// Unpack a batch. TypeDirect means that its first sender sends it to all members.
	by := routeRelayed
	msgs := [][]byte{buf}
	if t := wire.Type(buf[0]); t == wire.TypeBatch || t == wire.TypeDirect {
		var err error
		if msgs, err = wire.SplitBatch(buf); err != nil {
			d.cfg.Log.Warn("dropping messages that cannot be decoded", "err", err)
			return
		}
		if t == wire.TypeDirect {
			by = routeDirect
		}
	}

	var inputs []state.Input
	for _, raw := range msgs {
		// An entry that its writer has sent to all members is first offered to DirectEntry, which can
		// take it without forwarding it.
		entry := wire.Type(raw[0]) == wire.TypeEntry
		if entry && by == routeDirect && d.cfg.DirectEntry != nil {
			if taken := d.cfg.DirectEntry(raw[1:]); taken {
				continue
			}
		}
		if !d.seen.receive(raw, by) { // a copy of a message that this agent has forwarded
			if entry && d.cfg.EntryAgain != nil {
				d.cfg.EntryAgain(raw[1:])
			}
			continue
		}
		if entry {
			if d.cfg.Entry != nil {
				d.cfg.Entry(raw[1:])
			}
			continue
		}

		raw = bytes.Clone(raw)
		msg, err := wire.Decode(raw)
		if err != nil {
			d.cfg.Log.Warn("dropping a message that cannot be decoded", "err", err)
			continue
		}
		inputs = append(inputs, state.Receive{Msg: msg, Raw: raw})
	}
	if len(inputs) > 0 {
		d.cfg.Inbox.Post(inputs...)
	}
}

// GetBroadcasts returns queued messages for a packet: at most limit bytes in all, each message
// counted with overhead bytes more.
func (d *delegate) GetBroadcasts(overhead, limit int) [][]byte {
	d.starvation.tick()
	d.queryExpiry.expire(d.queues[state.QueueQuery])
	msgs := d.queues.drain(overhead, limit)

	// Lazy events go only into packets that are sent anyway. A smaller limit means that the packet
	// has a message of memberlist already.
	packetIsEmpty := len(msgs) == 0 && limit >= d.framing.RoundRoom(d.ml.UDPBufferSize)
	if !packetIsEmpty {
		msgs = d.lazy.fill(msgs, overhead, limit)
	}

	for _, msg := range msgs {
		metrics.AddSample([]string{"serf", "msgs", "sent"}, float32(len(msg)))
	}
	return msgs
}

// LocalState returns this agent's half of a push/pull.
func (d *delegate) LocalState(bool) []byte { return d.cfg.Inbox.LocalState() }

// MergeRemoteState receives the peer's half of a push/pull.
func (d *delegate) MergeRemoteState(buf []byte, join bool) {
	remote, err := wire.DecodePushPull(buf)
	if err != nil {
		d.cfg.Log.Error(err.Error())
		return
	}
	if d.cfg.Site != nil {
		d.cfg.Site(remote.Site)
	}
	d.cfg.Inbox.Post(state.RemoteState{State: remote, IgnoreOld: join && d.ignoreOld.Load() > 0})
}

// NotifyJoin reports a node that is now alive.
func (d *delegate) NotifyJoin(n *memberlist.Node) {
	d.starvation.tick()
	if n.Name != d.cfg.Name {
		d.starvation.watch()
	}

	d.packetFilter.Join(filterMember(node(n)))
	d.peerList.put(n)

	d.starvation.massStart.noteJoins(time.Now(), 1)
	d.starvation.note(0) // slows the probes at once if this join has begun a mass start
	if !d.starvation.massStart.sendsOnce(time.Now()) {
		d.piggyback.wake()
	}
	(*Gossip)(d).suspectsMayHaveChanged()
	d.failures.join(node(n))
}

// NotifyLeave reports a node that failed or left.
func (d *delegate) NotifyLeave(n *memberlist.Node) {
	d.starvation.tick()
	d.starvation.watch()
	d.incarnations.Invalidate()
	d.packetFilter.Leave(filterMember(node(n)))
	d.peerList.remove(n.Name)
	d.starvation.massStart.noteChange(time.Now())
	d.piggyback.wake()
	d.failures.leave(node(n))
}

// NotifyUpdate reports a node with a new address, meta or version.
func (d *delegate) NotifyUpdate(n *memberlist.Node) {
	d.peerList.put(n)
	d.starvation.massStart.noteChange(time.Now())
	d.piggyback.wake()
	d.returns.post(state.NodeUpdate{Node: node(n)})
}

// NotifyConflict reports two nodes with the same name.
func (d *delegate) NotifyConflict(existing, other *memberlist.Node) {
	d.cfg.Inbox.Post(state.NameConflict{Existing: node(existing), Other: node(other)})
}

// AckPayload returns the payload of an acknowledgement. It is sent as often as by Serf, not with
// each of the more frequent probes, where it would be half of the bytes.
func (d *delegate) AckPayload() []byte {
	now := time.Now().UnixNano()
	last := d.payload.Load()
	if now-last < int64(d.payloadPause) || !d.payload.CompareAndSwap(last, now) {
		return nil
	}
	return d.cfg.Ping.AckPayload()
}

// NotifyPingComplete reports the round-trip time of a probe.
func (d *delegate) NotifyPingComplete(other *memberlist.Node, rtt time.Duration, payload []byte) {
	d.cfg.Ping.PingComplete(other.Name, rtt, payload)
}

// node copies a node of memberlist for the state machine.
func node(n *memberlist.Node) state.Node {
	addr, _ := netip.AddrFromSlice(n.Addr) // an odd length gives the zero address, which nothing answers at
	return state.Node{
		Name:        n.Name,
		Addr:        addr,
		Port:        n.Port,
		Meta:        bytes.Clone(n.Meta),
		ProtocolMin: n.PMin,
		ProtocolMax: n.PMax,
		ProtocolCur: n.PCur,
		DelegateMin: n.DMin,
		DelegateMax: n.DMax,
		DelegateCur: n.DCur,
	}
}
