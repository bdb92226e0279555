package session

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

// ExternalObject returns the object of an external service.
func (a *Agent) ExternalObject(node, id string) *Object {
	return a.object("external " + strings.ToLower(node) + "/" + id)
}

// ExternalInstance returns an external node, with the service of this ID as its Instance. ok is false
// if the agent lists no such service. name is the expected name of the service, or "".
func (a *Agent) ExternalInstance(ctx context.Context, node, id, name string) (found membership.Member, ok bool, err error) {
	err = a.read(ctx, fmt.Sprintf("read the external service %q", id), func(ctx context.Context, c *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, a.cfg.Timeout)
		defer cancel()

		// A node can have many services, so ask for all of them only if the ID has another name.
		for _, name := range slices.Compact([]string{name, ""}) {
			req := api.MembersFilteredRequest{External: true, Name: "(?i:" + regexp.QuoteMeta(node) + ")", Service: name}
			nodes, err := c.MembersFiltered(ctx, req)
			if found, ok = membership.NewView("", nodes).ExternalInstance(id); ok || err != nil {
				return err
			}
		}
		return nil
	})
	return found, ok, err
}

// ExternalExistsError reports that a new resource has found its service with another definition.
type ExternalExistsError struct {
	Node, ID   string
	Definition string // as the cluster has it
}

func (e *ExternalExistsError) Error() string {
	return fmt.Sprintf("the external service \"%s/%s\" already exists: %s; nothing was changed", e.Node, e.ID, e.Definition)
}

// RegisterExternal adds or replaces an external service, whose definition has this ID. It first
// calls check, whose error prevents the change. It skips check if another resource of this run has
// removed the service, and ignores an [*ExternalExistsError] if one releases the service.
func (a *Agent) RegisterExternal(
	ctx context.Context, id string, req api.ExternalRegisterRequest, check func() error,
) (err error) {
	op := fmt.Sprintf("register the external service %q", id)
	o := a.ExternalObject(req.Node, id)
	o.Take(func() bool {
		if !o.removed || o.taken {
			err = check()
		}
		if _, exists := errors.AsType[*ExternalExistsError](err); exists {
			// This may be a rename, so wait briefly for Terraform to begin destroying the old resource.
			if renamed := !o.taken && o.released.await(ctx, o.handover); !renamed {
				o.refused = true
				err = &Error{Op: op, Err: finalError{err}}
				return false
			}
		} else if err != nil {
			return false
		}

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
	o := a.ExternalObject(node, id)
	return o.Release(ctx, func() error {
		if o.refused {
			return unfinishedRename(fmt.Sprintf("the external service %q", node+"/"+id))
		}
		if err := check(); err != nil {
			return err
		}

		op := fmt.Sprintf("deregister the external service %q", id)
		return a.read(ctx, op, func(ctx context.Context, c *client.Client) error {
			return c.ExternalDeregister(ctx, api.ExternalDeregisterRequest{Node: node, ID: id})
		})
	})
}
