package crash

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/errno"
)

// This file has the request that makes a member connect to another one. The doctor also uses it, to
// find closed ports.

// attemptFailed follows the outcome in an answer if the connection has failed in the network. The
// outcome unknown does not show that: it is also the answer about a member that is not listed as
// alive.
const attemptFailed = 1

// Answer is the peer.Handler that connects to the member whose name is the body. It takes at most
// half of the probe timeout.
func (d *Detector) Answer(_ string, name []byte, _ int) ([]byte, error) {
	m, ok := d.View.Load().Member(string(name))
	if !ok || m.Status != view.StatusAlive {
		return []byte{byte(unknown)}, nil
	}

	err := d.dial(m)
	answer := []byte{byte(outcomeOf(err))}
	if failedInNetwork(err) {
		answer = append(answer, attemptFailed)
	}
	return answer, nil
}

func (d *Detector) connect(m *view.Member) outcome { return outcomeOf(d.dial(m)) }

// dial does not wait for errno.RefusalWait, which exceeds the grace period. So an agent on Windows
// sees no refusal here, and leaves the crash to other members and to memberlist.
func (d *Detector) dial(m *view.Member) error {
	err := d.Network.Connect(m.AddrPort(), d.Network.ProbeTimeout()/2)
	d.Dialed(m.AddrPort(), err)
	return err
}

// failedInNetwork reports whether a connection has failed, and not for a lack of resources on this host.
func failedInNetwork(err error) bool {
	return err != nil && !slices.ContainsFunc(errno.Shortages, func(shortage error) bool { return errors.Is(err, shortage) })
}

// The time limits for the doctor do not grow with the profile, because 'gossip status' waits for them.
const (
	connectToWait   = 200 * time.Millisecond
	connectFromWait = time.Second
)

// ConnectTo is the doctor.Connector from this agent to a member. It starts no check for a crash.
func (d *Detector) ConnectTo(_ context.Context, m *view.Member) (connected, failed bool) {
	err := d.Network.Connect(m.AddrPort(), connectToWait)
	return err == nil, failedInNetwork(err)
}

// ConnectFrom is the doctor.Connector from a member to this agent.
func (d *Detector) ConnectFrom(ctx context.Context, m *view.Member) (connected, failed bool) {
	ctx, cancel := context.WithTimeout(ctx, connectFromWait)
	defer cancel()
	r, err := d.Peers.Ask(ctx, m.Name, d.Kind, []byte(d.View.Load().Local), peer.Options{Tries: 1, Wait: connectFromWait})
	if err != nil || len(r.Body) == 0 {
		return false, false
	}
	return outcome(r.Body[0]) == accepted, len(r.Body) > 1 && r.Body[1] == attemptFailed
}
