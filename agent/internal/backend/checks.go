package backend

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/service"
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
	// Status and Output are those of an instance that does not pass, with the page or the script's output.
	Status service.Status `json:"status,omitempty"`
	Output string         `json:"output,omitempty"`
}

// seesOutputs reports whether the caller may read more of the output of checks than check.Public. A
// scope needs no test here, because an answer has only the checks of its services and of the node.
func (s Session) seesOutputs() bool {
	return access.AllowSome(s.caller, access.See, access.Outputs, "") == nil
}

// hideOutputs reduces the output of each check to its public part.
func hideOutputs(checks []LocalCheck) {
	for i, c := range checks {
		checks[i].Output = check.Public(c.Type, c.Output)
	}
}

// outputsWait limits the wait for a member that hangs, or has just failed.
const outputsWait = time.Second

// withOutputs returns the published instances of a member with the full output of their failing
// checks, which only that member has. The published output stays if the caller may not read more, or
// if the member does not answer.
func (s Session) withOutputs(ctx context.Context, member string, instances []service.Instance) []service.Instance {
	if !s.seesOutputs() || !slices.ContainsFunc(instances, problems.FailsCheck) {
		return instances
	}
	ctx, cancel := context.WithTimeout(ctx, outputsWait)
	defer cancel()
	list, err := s.b.checksOf(ctx, member)
	if err != nil {
		return instances
	}

	var fetched []service.Instance
	for _, own := range list {
		if own.Output != "" {
			fetched = append(fetched, service.Instance{ID: own.ID, Status: own.Status, Output: check.Published(own.Output)})
		}
	}
	return problems.CopyOutputs(instances, fetched)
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
		if !s.seesOutputs() {
			for i, c := range one.Checks {
				one.Checks[i].Output = check.Public(c.Type, c.Output)
			}
		}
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
	local := b.cfg.Registry.Services()
	for i, s := range describeServices(local).Services {
		own := serviceChecks{ID: s.ID, Service: s.Name}
		if problems.FailsCheck(s.Instance) {
			own.Status = s.Status
			own.Output = local[i].FullOutput()
		}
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
