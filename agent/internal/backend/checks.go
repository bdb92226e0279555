package backend

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
)

// maxSharedOutput limits the output of a check in an answer, so that a thousand checks fit into it.
const maxSharedOutput = 1024

// Checks are the checks of one member by the ID of their service. Those of the node have the ID "".
type Checks map[string][]api.CheckResult

// serviceChecks is a part of the answer to peer.KindChecks. The node has no ID and no service.
type serviceChecks struct {
	ID      string            `json:"id"`
	Service string            `json:"service"`
	Checks  []api.CheckResult `json:"checks"`
}

// MemberChecks asks a member for its checks. Gossip carries only one status for each instance.
func (s Session) MemberChecks(ctx context.Context, member string) (Checks, error) {
	if err := s.allowSome(access.See, access.Checks, ""); err != nil {
		return nil, err
	}
	list, err := s.b.checksOf(ctx, member)
	if err != nil {
		return nil, fmt.Errorf("cannot read the checks of %s: %w", member, err)
	}

	checks := Checks{}
	for _, one := range list {
		ofNode := one.ID == ""
		if len(one.Checks) > 0 && (ofNode || s.sees(access.Checks, one.Service)) {
			checks[one.ID] = one.Checks
		}
	}
	return checks, nil
}

func (b *Backend) checksOf(ctx context.Context, member string) (list []serviceChecks, err error) {
	if member == b.cfg.Self {
		return b.sharedChecks(), nil
	}
	reply, err := b.cfg.Cluster.Call(ctx, member, peer.KindChecks, nil, peer.Options{Length: peer.MaxPacket})
	if err == nil {
		err = json.Unmarshal(reply.Body, &list)
	}
	return list, err
}

// sharedChecks returns the checks of this agent as it sends them to other members: those of each
// service, and then those of the node.
func (b *Backend) sharedChecks() (list []serviceChecks) {
	var node serviceChecks
	for i, s := range describeServices(b.cfg.Registry.Services()).Services {
		own := serviceChecks{ID: s.ID, Service: s.Name}
		for _, c := range s.Checks {
			if len(c.Output) > maxSharedOutput {
				c.Output = c.Output[:maxSharedOutput] + " ..."
			}
			if !c.Node {
				own.Checks = append(own.Checks, c)
			} else if i == 0 { // every service lists the checks of the node
				node.Checks = append(node.Checks, c)
			}
		}
		list = append(list, own)
	}
	return append(list, node)
}

func (b *Backend) answerChecks(string, []byte, int) ([]byte, error) {
	return json.Marshal(b.sharedChecks())
}
