package session

import (
	"context"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// ExternalObject returns the object of an external service.
func (a *Agent) ExternalObject(node, id string) *Object {
	return a.object("external " + strings.ToLower(node) + "/" + id)
}

// RegisterExternal adds or replaces an external service, whose definition has this ID. It first
// calls check, whose error prevents the change. It skips check if another resource of this run has
// removed or registered the service.
func (a *Agent) RegisterExternal(
	ctx context.Context, id string, req api.ExternalRegisterRequest, check func() error,
) (err error) {
	o := a.ExternalObject(req.Node, id)
	o.Take(func() bool {
		if !o.removed && !o.taken {
			if err = check(); err != nil {
				return false
			}
		}

		op := fmt.Sprintf("register the external service %q", id)
		err = a.read(ctx, op, func(ctx context.Context, c *client.Client) error {
			_, err := c.ExternalRegister(ctx, req)
			return err
		})
		return err == nil
	})
	return err
}

// DeregisterExternal removes an external service, unless another resource of this run registers it.
// An error of check prevents that.
func (a *Agent) DeregisterExternal(ctx context.Context, node, id string, check func() error) error {
	return a.ExternalObject(node, id).Release(ctx, func() error {
		if err := check(); err != nil {
			return err
		}

		op := fmt.Sprintf("deregister the external service %q", id)
		return a.read(ctx, op, func(ctx context.Context, c *client.Client) error {
			return c.ExternalDeregister(ctx, api.ExternalDeregisterRequest{Node: node, ID: id})
		})
	})
}
