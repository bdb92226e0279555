// Package external has the services that belong to no member, such as a managed database: their entries,
// the writes that change them, and the nodes that they make in the view. It does no I/O.
//
// Each part is an entry of its own, so that clients at different agents do not overwrite each other:
//
//	_external/NODE/node          Node; may be missing if the services have addresses
//	_external/NODE/service/ID    definition.Service without checks
//	_external/NODE/check/ID      Check
package external

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/format"
)

// Prefix begins the keys of all external nodes.
const Prefix = kv.ExternalPrefix

// The kinds of entries.
const (
	kindNode    = "node"
	kindService = "service"
	kindCheck   = "check"
)

// maxText limits each text of a check, in bytes.
const maxText = 1024

// Node is the host of external services.
type Node struct {
	ID              string            `json:"id,omitempty"` // UUID
	Address         string            `json:"address"`      // IP address or host name
	TaggedAddresses map[string]string `json:"tagged_addresses,omitempty"`
	Meta            map[string]string `json:"meta,omitempty"`
}

// Check is a status that a client has reported. No agent runs it.
type Check struct {
	service.Check
	service.Result
	ServiceID  string      `json:"service_id,omitempty"` // "" applies to all services of the node
	Definition *Definition `json:"definition,omitempty"`
}

// record is the value of an entry. One field is set.
type record struct {
	node    *Node
	service *definition.Service
	check   *Check
}

func key(node, kind, id string) string {
	if kind == kindNode {
		return Prefix + node + "/" + kind
	}
	return Prefix + node + "/" + kind + "/" + id
}

// NodeOf returns the name of the node in a key below Prefix.
func NodeOf(key string) string {
	node, _, _ := strings.Cut(strings.TrimPrefix(key, Prefix), "/")
	return node
}

var (
	nodeName = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.:-]{0,127}$`)
	})
	uuid = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)
	})
)

func checkName(node string) error {
	switch {
	case node == "":
		return errors.New("Must provide node") //nolint:staticcheck // Consul's text
	case !nodeName().MatchString(node):
		return fmt.Errorf("the node name %.140q must have up to 128 letters, digits, '-', '_', '.' and ':', "+
			"and begin with a letter or digit", node)
	}
	return nil
}

// Validate returns what is wrong with the entry of a key below Prefix.
func Validate(key string, value []byte) error {
	if _, err := parse(key, value); err != nil {
		return fmt.Errorf("%q is not a valid entry of an external service: %w", key, err)
	}
	return nil
}

// parse reads an entry as the node, service or check that its key names. It validates the entry,
// because its texts get into DNS, the configuration of load balancers and terminals.
func parse(key string, value []byte) (r record, err error) {
	node, rest, _ := strings.Cut(strings.TrimPrefix(key, Prefix), "/")
	if err := cmp.Or(checkName(node), format.CheckJSON("the entry", value, 1)); err != nil {
		return r, err
	}

	kind, id, _ := strings.Cut(rest, "/")
	switch {
	case rest == kindNode:
		r.node = &Node{}
		if err = json.Unmarshal(value, r.node); err == nil {
			err = r.node.validate()
		}
	case kind == kindService && id != "":
		r.service = &definition.Service{}
		if err = json.Unmarshal(value, r.service); err == nil {
			r.service.ID = id
			err = validateService(r.service)
		}
	case kind == kindCheck && id != "":
		r.check = &Check{}
		if err = json.Unmarshal(value, r.check); err == nil {
			r.check.ID = id
			err = r.check.validate()
		}
	default:
		err = errors.New("the key must end with /node, /service/ID or /check/ID")
	}
	return r, err
}

// validate returns an error if the ID, an address or the meta of the node is not valid.
func (n *Node) validate() error {
	switch {
	case n.Address == "":
		return errors.New("Must provide address if SkipNodeUpdate is not set") //nolint:staticcheck // Consul's text
	case n.ID != "" && !uuid().MatchString(n.ID):
		return fmt.Errorf("the node ID %.64q is not a UUID", n.ID)
	}

	// Addresses and meta have the same rules as those of a service.
	asService := definition.Service{
		Name:            kindNode,
		Address:         n.Address,
		Meta:            n.Meta,
		TaggedAddresses: map[string]definition.Address{},
	}
	for name, address := range n.TaggedAddresses {
		asService.TaggedAddresses[name] = definition.Address{Address: address}
	}
	asService.Complete()
	if err := asService.Validate(); err != nil {
		return fmt.Errorf("node: %w", err)
	}
	for _, value := range n.Meta {
		if definition.HasEmojiParts(value) { // the last release would ignore the node
			return errors.New("node: meta contains characters that cannot be printed")
		}
	}
	return nil
}

func (n *Node) view() *view.External {
	return &view.External{ID: n.ID, Address: n.Address, TaggedAddresses: n.TaggedAddresses, Meta: n.Meta}
}

func (n *Node) equal(o *Node) bool { return n.view().Equal(o.view()) }

func validateService(s *definition.Service) error {
	if len(s.Checks) > 0 || s.KeepCritical != 0 {
		return errors.New("no agent runs checks for an external service; " +
			"to have it checked, register it at an agent, with its address")
	}
	return s.Validate()
}

func (c *Check) validate() error {
	if !slices.Contains([]service.Status{service.Passing, service.Warning, service.Critical}, c.Status) {
		return fmt.Errorf("the status of check %q is %.32q, but must be passing, warning or critical", c.ID, c.Status)
	}
	if size := len(c.Definition.text()); size > maxDefinition {
		return fmt.Errorf("the definition of check %.64q has %d bytes, and the limit is %d", c.ID, size, maxDefinition)
	}
	for _, text := range []string{c.ID, c.Name, c.Notes, c.Type, c.Output} {
		if len(text) > maxText || definition.Printable(text) != text {
			return fmt.Errorf("the texts of check %.64q must be printable, and have at most %d bytes", c.ID, maxText)
		}
	}
	return nil
}
