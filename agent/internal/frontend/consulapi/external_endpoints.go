package consulapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"strings"

	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/catalog/external"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

var externalEndpoints = map[string]endpoint{
	"PUT catalog/register":   (*Server).registerExternal,
	"PUT catalog/deregister": (*Server).deregisterExternal,
}

// maxRegistration limits the body of a registration in the catalog, in bytes.
const maxRegistration = 512 << 10

// reportedCheck is a check in a registration.
type reportedCheck struct {
	CheckID, Name, Notes, Type, Output, ServiceID string
	Status                                        service.Status
	Definition                                    map[string]any
}

// registerExternal adds or updates an external node, which runs no agent, with the service and the
// checks in the request.
func (s *Server) registerExternal(q *query) (answer, error) {
	var body struct {
		Datacenter, ID, Node, Address string
		TaggedAddresses, NodeMeta     map[string]string
		SkipNodeUpdate                bool
		Service                       map[string]any
		Check                         *reportedCheck
		Checks                        []reportedCheck
	}
	if err := q.readRequest(&body, &body.Datacenter); err != nil {
		return answer{}, err
	}

	r := external.Registration{
		Name:     body.Node,
		KeepNode: body.SkipNodeUpdate,
		Node: &external.Node{
			ID:              body.ID,
			Address:         body.Address,
			TaggedAddresses: body.TaggedAddresses,
			Meta:            body.NodeMeta,
		},
	}
	if body.Service != nil {
		d, err := catalogDefinition(body.Service)
		if err != nil {
			return answer{}, badRequest(err.Error())
		}
		r.Service = &d
	}

	if body.Check != nil {
		body.Checks = append(body.Checks, *body.Check)
	}
	for _, c := range body.Checks {
		d, err := external.ParseDefinition(c.Definition)
		if err != nil {
			return answer{}, badRequest(err.Error())
		}
		r.Checks = append(r.Checks, external.Check{
			Check:      service.Check{ID: c.CheckID, Name: c.Name, Notes: c.Notes, Type: c.Type},
			Result:     service.Result{Status: c.Status, Output: c.Output},
			ServiceID:  c.ServiceID,
			Definition: d,
		})
	}
	return q.changeExternal(r)
}

// catalogDefinition reads a service as the catalog has it: its name is in the field Service, and
// weights of 0 are the defaults.
func catalogDefinition(object map[string]any) (definition.Service, error) {
	// Clients send back what they have read, including these fields.
	for _, key := range []string{"CreateIndex", "ModifyIndex", "ContentHash", "Datacenter"} {
		delete(object, key)
	}
	for key, value := range object {
		if strings.EqualFold(key, "service") {
			delete(object, key)
			object["name"] = value
			break
		}
	}
	return definition.ServiceFromObject(object, strictFields)
}

func (s *Server) deregisterExternal(q *query) (answer, error) {
	var body struct{ Datacenter, Node, ServiceID, CheckID string }
	if err := q.readRequest(&body, &body.Datacenter); err != nil {
		return answer{}, err
	}
	return q.changeExternal(external.Deregistration{Name: body.Node, ServiceID: body.ServiceID, CheckID: body.CheckID})
}

// readRequest decodes the body. datacenter points to a field of body, which must then be empty or
// name this agent's datacenter.
func (q *query) readRequest(body any, datacenter *string) error {
	text, err := readBody(q, maxRegistration)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, body); err != nil {
		return badRequest("Request decode failed: " + err.Error())
	}
	if cmp.Or(*datacenter, q.datacenter) != q.datacenter {
		return errNoPath
	}
	return nil
}

func (q *query) changeExternal(req external.Request) (answer, error) {
	err := q.backend.ChangeExternal(q.Context(), req)
	if _, unavailable := errors.AsType[backend.UnavailableError](err); unavailable {
		return answer{}, err // not the client's mistake, so it may try again
	}
	if err != nil {
		return answer{}, rejected(err)
	}
	return answer{body: true}, nil
}

// externalHost converts an external node, which runs no agent, to Consul's node. old is the previous
// version, or nil. If nothing has changed, the result is old. Otherwise the changed parts get index.
func (c *catalog) externalHost(m *view.Member, old *host, index uint64) *host {
	ext := m.External
	h := &host{
		member:   m.Node(view.Mark{}),
		addr:     m.Addr.Unmap(),
		own:      m.Own,
		external: ext,
		shape: nodeShape{
			ID:          ext.ID,
			Node:        m.Name,
			Address:     ext.Address,
			Datacenter:  c.datacenter(),
			Meta:        notNilMap(ext.Meta),
			CreateIndex: index,
			ModifyIndex: index,
		},
	}
	if len(ext.TaggedAddresses) > 0 {
		h.shape.TaggedAddresses = ext.TaggedAddresses
	}

	if old != nil {
		h.shape.CreateIndex = old.shape.CreateIndex
		if ext.Equal(old.external) {
			if equalInstances(h.own, old.own) {
				return old
			}
			// Only the node's checks have changed.
			h.shape.ModifyIndex = old.shape.ModifyIndex
		}
	}

	// There is no serfHealth check, but the node's other checks take their indexes from this field.
	h.check.CreateIndex = h.shape.CreateIndex
	h.check.ModifyIndex = index
	return h
}
