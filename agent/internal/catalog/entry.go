package catalog

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/format"
	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// Prefix begins the keys of all instances.
const Prefix = "_service/"

// serviceKey returns the key of a service, or with an empty ID the prefix of all services of a member.
func serviceKey(node, id string) string { return Prefix + url.PathEscape(node) + "/" + id }

// serviceOwner returns the member and the ID of a key.
func serviceOwner(key string) (node, id string, ok bool) {
	name, id, ok := strings.Cut(strings.TrimPrefix(key, Prefix), "/")
	node, err := url.PathUnescape(name)
	return node, id, ok && err == nil
}

// maxPublished limits the output of checks that this agent accepts from others, in bytes.
const maxPublished = 1024

// checkInstanceFormat refuses the entry of a service in a later format. Version 1 is written without
// a marker, so that an upgrade neither rewrites the entries nor needs more room in the store.
func checkInstanceFormat(value []byte) error {
	return format.CheckJSON("the entry of the service", value, 1)
}

// parseInstance reads the entry of a service. It comes from another member, and its texts get into DNS, the configuration of load
// balancers and terminals.
func parseInstance(id string, value []byte) (service.Instance, error) {
	var i service.Instance
	if err := checkInstanceFormat(value); err != nil {
		return i, err
	}
	if err := json.Unmarshal(value, &i); err != nil {
		return i, err
	}
	i.ID = id
	i.Output = definition.Printable(check.Shorten(i.Output, maxPublished))
	if !slices.Contains([]service.Status{service.Passing, service.Warning, service.Critical, service.Maintenance}, i.Status) {
		i.Status = service.Critical
	}
	for _, text := range i.Resolved {
		if addr, err := netip.ParseAddr(text); err != nil || addr.Zone() != "" {
			return i, fmt.Errorf("resolved address %q is not an IP address", text)
		}
	}
	return i, definition.Service{
		ID: i.ID, Name: i.Name, Address: i.Address, Port: i.Port, Tags: i.Tags, Meta: i.Meta, Weights: definition.Weights{Passing: 1},
	}.Validate()
}
