package backend

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/catalog/external"
)

// UnavailableError means that a valid request cannot be carried out now.
type UnavailableError struct{ error }

// Unwrap returns the reason.
func (e UnavailableError) Unwrap() error { return e.error }

// ExternalRegister adds or replaces an external service.
func (s Session) ExternalRegister(ctx context.Context, req api.ExternalRegisterRequest) (api.ServiceRegisterResponse, error) {
	d, errInvalid := parseService(req.Definition)
	errDenied := s.allowSome(access.Change, access.ExternalServices, "")
	if err := cmp.Or(errDenied, errInvalid); err != nil {
		return api.ServiceRegisterResponse{}, err
	}
	resp := api.ServiceRegisterResponse{ID: d.ID, Warning: s.b.addressWarning(d)}
	return resp, s.ChangeExternal(ctx, external.Registration{Name: req.Node, Service: &d, KeepDetails: req.KeepDetails})
}

// ExternalDeregister removes an external service or node.
func (s Session) ExternalDeregister(ctx context.Context, req api.ExternalDeregisterRequest) (api.Done, error) {
	return api.Done{}, s.ChangeExternal(ctx, external.Deregistration{
		Name:      req.Node,
		ServiceID: req.ID,
		MustExist: req.MustExist,
	})
}

// ChangeExternal changes an external node. The caller must be allowed to change each service that this
// affects. When it returns, the change is saved, in the view of this agent, and on another member.
func (s Session) ChangeExternal(ctx context.Context, req external.Request) error {
	if err := s.allowSome(access.Change, access.ExternalServices, ""); err != nil {
		return err
	}
	node, err := s.applyExternal(ctx, req)
	if err != nil {
		return err
	}
	return s.b.awaitCopy(ctx, external.Prefix+node+"/")
}

// applyExternal makes a change on this agent, and returns the name of its node.
func (s Session) applyExternal(ctx context.Context, req external.Request) (node string, _ error) {
	s.b.externals.Lock() // the plan must be for the present entries
	defer s.b.externals.Unlock()

	// An invalid request is reported only after the check of the caller.
	change, errInvalid := req.Plan(s.b.cfg.Entries)
	if err := s.allowFound(access.Change, access.Services, change.Services...); err != nil {
		return "", err
	}

	err := cmp.Or(s.b.checkExternalName(change), errInvalid)
	if err == nil {
		err = s.b.writeInternal(ctx, change.Writes...)
	} else if errUnready := s.b.cfg.Entries.Ready(); errUnready != nil {
		// The request may look invalid only because the store still lacks the node or the service.
		err = UnavailableError{errUnready}
	}

	operation := "external-deregister"
	if change.Adds {
		operation = "external-register"
	}
	names := append([]string{change.Node}, change.Services...)
	return change.Node, s.logChange(operation, err, names...)
}

// checkExternalName refuses a change of a member. An external node that a member hides can be removed.
func (b *Backend) checkExternalName(change external.Change) error {
	if !change.Adds && change.Exists {
		return nil
	}
	for _, m := range b.cfg.View.Load().Members {
		if strings.EqualFold(m.Name, change.Node) {
			return fmt.Errorf("%q is a member (%s), whose services can be changed only at its agent; "+
				"an external node needs another name", m.Name, m.Status)
		}
	}
	return nil
}
