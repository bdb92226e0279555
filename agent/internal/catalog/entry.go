package catalog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/format"
)

// Prefix begins the keys of all instances.
const Prefix = kv.ServicePrefix

// serviceKey returns the key of a service, or with an empty ID the prefix of all services of a member.
func serviceKey(node, id string) string { return Prefix + url.PathEscape(node) + "/" + id }

// serviceOwner returns the member and the ID of a key.
func serviceOwner(key string) (node, id string, ok bool) {
	name, id, ok := strings.Cut(strings.TrimPrefix(key, Prefix), "/")
	node, err := url.PathUnescape(name)
	return node, id, ok && err == nil
}

// checkInstanceFormat refuses the entry of a service in a later format. Version 1 is written without
// a marker, so that an upgrade neither rewrites the entries nor needs more room in the store.
func checkInstanceFormat(value []byte) error {
	return format.CheckJSON("the entry of the service", value, 1)
}

// record is the JSON form of an entry. The entry with an empty ID has the checks of the node.
//
// An entry has the results of its checks only if its status and output do not tell them. So passing
// instances share their state in memory, and their output causes no traffic.
type record struct {
	Detail *service.Detail   `json:"detail,omitempty"`
	Exact  *definition.Texts `json:"exact,omitempty"` // only read
	service.Instance
	Results *service.Results `json:"results,omitempty"`
}

// Encode returns the value of the entry of an instance.
func Encode(i service.Instance) ([]byte, error) {
	return json.Marshal(record{Detail: i.Detail, Instance: i, Results: i.Results})
}

// Write returns the write with which a member publishes an instance.
func Write(node string, i service.Instance) (kv.Write, error) {
	value, err := Encode(i)
	return put(serviceKey(node, i.ID), value), err
}

// Parser reads the entries of services. An entry is a JSON object with the definition first, and then
// the state. Many entries have the same definition, as does the next version of an entry, and many
// have the same state. So each half is decoded once, and instances share their texts, tags and meta.
type Parser struct{ definitions, states halfCache }

// halfCache caches decoded halves of entries (definitions or states) by their JSON text.
type halfCache struct {
	known map[string]*service.Instance
	bytes int
}

// maxCacheBytes limits the memory of a halfCache, in bytes.
const maxCacheBytes = 1 << 20

// stateStart begins the first field of the state.
const stateStart = `,"weight":`

// put returns the write of an entry. If only its state changes, the definition is not sent again.
func put(key string, value []byte) kv.Write {
	return kv.Write{Key: key, Value: value, Stable: max(0, stateIndex(value))}
}

// stateIndex returns the position of the last stateStart, or -1. It avoids bytes.LastIndex, which
// took a seventh of the time that a change needs.
func stateIndex(value []byte) int {
	end := len(value)
	for {
		end = bytes.LastIndexByte(value[:end], ',')
		if end < 0 || bytes.HasPrefix(value[end:], []byte(stateStart)) {
			return end
		}
	}
}

// Parse reads and validates the entry of an instance. The JSON of an entry usually has two halves:
// first the definition, such as name and port, and then the state, such as the status. Parse caches
// each half separately, and combines the two. Any other entry is parsed as a whole.
func (p *Parser) Parse(id string, value []byte) (service.Instance, error) {
	at := stateIndex(value)
	if at < 0 {
		return parseInstance(id, value)
	}

	// Each half is completed to a JSON object. It is usable only if it sets no field of the other.
	defined := p.definitions.get(value[:at], func() (service.Instance, bool) {
		i, err := parseInstance(id, slices.Concat(value[:at], []byte("}")))
		noState := service.Instance{Status: service.Critical} // decode makes a missing status critical
		return i, err == nil && stateOf(i).Equal(noState)
	})
	state := p.states.get(value[at:], func() (service.Instance, bool) {
		i, err := decode(slices.Concat([]byte("{"), value[at+1:]))
		return i, err == nil && stateOf(i).Equal(i)
	})
	if defined == nil || state == nil || defined.ID != id { // not in the usual form, or not valid
		return parseInstance(id, value)
	}

	i := *state
	i.ID = defined.ID
	i.Name = defined.Name
	i.Address = defined.Address
	i.Port = defined.Port
	i.Tags = defined.Tags
	i.Meta = defined.Meta
	i.Detail = defined.Detail
	return i, nil
}

// stateOf returns an instance without its definition.
func stateOf(i service.Instance) service.Instance {
	i.ID = ""
	i.Name = ""
	i.Address = ""
	i.Port = 0
	i.Tags = nil
	i.Meta = nil
	i.Detail = nil
	return i
}

// get returns the cached half for a text, and calls decode if there is none. It returns nil if the
// half is not valid. A full cache is emptied.
func (h *halfCache) get(text []byte, decode func() (service.Instance, bool)) *service.Instance {
	if i := h.known[string(text)]; i != nil {
		return i
	}

	i, ok := decode()
	if !ok {
		return nil
	}

	const overhead = 256
	size := 2*len(text) + overhead
	h.bytes += size
	if h.known == nil || h.bytes > maxCacheBytes {
		h.known = map[string]*service.Instance{}
		h.bytes = size
	}
	h.known[string(text)] = &i
	return &i
}

// parseInstance reads and validates the whole entry of a service. The entry comes from another
// member, and its texts get into DNS, the configuration of load balancers and terminals.
func parseInstance(id string, value []byte) (service.Instance, error) {
	i, err := decode(value)
	if err != nil {
		return i, err
	}
	i.ID = id
	asDefinition := definition.Service{
		ID:      cmp.Or(i.ID, "node"),
		Name:    i.Name,
		Address: i.Address,
		Port:    i.Port,
		Tags:    i.Tags,
		Meta:    i.Meta,
		Weights: definition.Weights{Passing: 1},
	}
	return i, asDefinition.Validate()
}

// decode reads an entry, and makes its state safe to use: an unknown status becomes critical,
// outputs are cleaned as for publishing, and an invalid resolved address is an error. It does not
// validate the definition.
func decode(value []byte) (service.Instance, error) {
	var r record
	if err := checkInstanceFormat(value); err != nil {
		return r.Instance, err
	}
	if err := json.Unmarshal(value, &r); err != nil {
		return r.Instance, err
	}

	i := r.Instance
	i.Detail = r.Detail
	i.Results = r.Results
	if r.Exact != nil {
		i.Tags = r.Exact.Tags
		i.Meta = r.Exact.Meta
	}
	if r.Results != nil {
		for n, result := range r.Results.Checks {
			if result.Status != service.Passing && result.Status != service.Warning {
				result.Status = service.Critical
			}
			r.Results.Checks[n] = service.Result{Status: result.Status, Output: check.Published(result.Output)}
		}
	}

	i.Output = check.Published(i.Output)
	knownStatuses := []service.Status{service.Passing, service.Warning, service.Critical, service.Maintenance}
	if !slices.Contains(knownStatuses, i.Status) {
		i.Status = service.Critical
	}

	for _, text := range i.Resolved {
		if addr, err := netip.ParseAddr(text); err != nil || addr.Zone() != "" {
			return i, fmt.Errorf("resolved address %q is not an IP address", text)
		}
	}
	return i, nil
}
