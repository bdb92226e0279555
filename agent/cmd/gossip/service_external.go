package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/service"
)

func externalFlag(fs *flag.FlagSet) *string {
	node := new(string)
	fs.Func("external", "`NODE`: the service belongs to no member, but to the external node of this name", func(name string) error {
		if *node = name; name == "" { // else a variable that is not set would select a service of the agent
			return errors.New("name the node")
		}
		return nil
	})
	return node
}

// deregisterExternal fails if there is nothing to remove, so that a typing error is noticed.
func deregisterExternal(ctx context.Context, cl *client.Client, req api.ExternalDeregisterRequest) (any, string, error) {
	nodes, _, err := cl.Nodes(ctx)
	if err != nil {
		return nil, "", err
	}
	what := "the external node " + clean(req.Node)
	if req.ID != "" {
		what = clean(req.ID) + " on " + what
	}
	has := func(i service.Instance) bool { return i.ID == req.ID }
	found := slices.ContainsFunc(nodes, func(m api.Member) bool { // a member may hide the node
		return m.Name == req.Node && (!m.External || m.Status == api.StatusAlive && (req.ID == "" || slices.ContainsFunc(m.Registered, has)))
	})
	if !found {
		return nil, "", fmt.Errorf("cannot find %s ('gossip service ls -all' lists all services)", what)
	}
	return map[string]string{"node": req.Node, "id": req.ID}, "Deregistered " + what + "\n", cl.ExternalDeregister(ctx, req)
}
