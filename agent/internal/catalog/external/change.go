package external

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

// A Request changes one node.
type Request interface {
	// Plan returns the change for the present entries. After an error, it has no valid Writes.
	Plan(kv.Reader) (Change, error)
}

// Change is the effect of a Request.
type Change struct {
	Node   string
	Exists bool // the node has entries
	Adds   bool // it is a registration
	Writes []api.KVWrite
	// Services are the names of the services that it affects. There is at least one; "" stands for any.
	Services []string
}

// Registration adds or replaces parts of a node. The other parts stay.
type Registration struct {
	Name     string
	Node     *Node // nil leaves it as it is
	KeepNode bool  // Node counts only if the node does not exist
	Service  *definition.Service
	Checks   []Check

	KeepDetails bool // see api.ExternalRegisterRequest
}

// Deregistration removes a service with its checks, or else a check, or else the whole node.
type Deregistration struct {
	Name, ServiceID, CheckID string
	MustExist                bool // a missing node or service is an error
}

// planner builds a Change step by step. It keeps the first error, so that the steps need not check.
type planner struct {
	Change
	records Records  // the valid entries of the node, including the planned ones
	keys    []string // of all stored entries of the node, also of those that are not valid
	err     error
}

func newPlanner(store kv.Reader, name string) *planner {
	p := &planner{Change: Change{Node: storedName(store, name)}, records: Records{}, err: checkName(name)}
	store.Each(Prefix+p.Node+"/", "", func(e *kv.Entry) bool {
		if !e.Deleted {
			_ = p.records.Apply(e) // the catalog logs it
			p.keys = append(p.keys, e.Key)
			p.Exists = true
		}
		return true
	})
	return p
}

// storedName returns the spelling that a node has in the store, or name for a new one. The exact name
// has priority, because two agents can register different spellings at the same time.
func storedName(store kv.Reader, name string) string {
	if hasNode(store, name) {
		return name
	}

	// Extend the spellings by one character at a time, and keep those with which a key begins. A scan
	// of all nodes would make each registration slower than the last.
	spellings := []string{""}
	for i := 0; i < len(name) && len(spellings) > 0; i++ {
		character := name[i : i+1]
		cases := slices.Compact([]string{strings.ToUpper(character), strings.ToLower(character)})
		var longer []string
		for _, start := range spellings {
			for _, c := range cases {
				if beginsKey(store, Prefix+start+c) {
					longer = append(longer, start+c)
				}
			}
		}
		spellings = longer
	}

	for _, spelling := range spellings {
		if hasNode(store, spelling) {
			return spelling
		}
	}
	return name
}

// hasNode reports whether a node has an entry that is not deleted.
func hasNode(store kv.Reader, name string) (found bool) {
	store.Each(Prefix+name+"/", "", func(e *kv.Entry) bool {
		found = !e.Deleted
		return !found
	})
	return found
}

// beginsKey reports whether an entry or a tombstone has a key with the prefix.
func beginsKey(store kv.Reader, prefix string) (found bool) {
	store.Each(prefix, "", func(*kv.Entry) bool {
		found = true
		return false
	})
	return found
}

func (p *planner) fail(err error) { p.err = cmp.Or(p.err, err) }

func (p *planner) service(id string) *definition.Service {
	return p.records[key(p.Node, kindService, id)].service
}

// affect adds the service with this ID to Change.Services. An empty ID adds all services of the node.
func (p *planner) affect(id string) {
	for _, r := range p.records {
		if r.service != nil && (id == "" || r.service.ID == id) {
			p.Services = append(p.Services, r.service.Name)
		}
	}
}

// put validates a part of the node, and plans its write. It also writes an unchanged value, so that
// the value wins over a deletion that has not arrived yet.
func (p *planner) put(kind, id string, part any) {
	e := &kv.Entry{Key: key(p.Node, kind, id)}
	var err error
	e.Value, err = json.Marshal(part)
	p.fail(err)
	p.fail(p.records.Apply(e))
	p.Writes = append(p.Writes, api.KVWrite{Key: e.Key, Value: e.Value})
}

func (p *planner) delete(key string) {
	p.Writes = append(p.Writes, api.KVWrite{Key: key, Delete: true})
}

func (p *planner) done() (Change, error) {
	if len(p.Services) == 0 {
		p.Services = []string{""}
	}
	slices.Sort(p.Services)
	p.Services = slices.Compact(p.Services)
	return p.Change, p.err
}

// Plan implements Request. It writes the node, the service and the checks that the registration
// has. It fails if neither the node nor a service would then have an address.
func (r Registration) Plan(store kv.Reader) (Change, error) {
	p := newPlanner(store, r.Name)
	p.Adds = true

	writeNode := r.Node != nil
	if writeNode && r.KeepNode {
		// Only create a missing node, which requires an address.
		writeNode = r.Node.Address != "" && p.records.Member(p.Node) == nil
	}
	if writeNode {
		if old := p.records[key(p.Node, kindNode, "")].node; old == nil || !old.equal(r.Node) {
			p.affect("") // a new or changed node affects all its services
		}
		p.put(kindNode, "", r.Node)
	}

	if s := r.Service; s != nil {
		if old := p.service(s.ID); old != nil && r.KeepDetails {
			s = withDetails(*s, old)
		}

		// The ID may belong to a service with another name, so both names are affected.
		p.affect(s.ID)
		p.Services = append(p.Services, s.Name)
		p.fail(validateService(s))
		if s.Address == "" && p.records[key(p.Node, kindNode, "")].node == nil {
			p.fail(errors.New("an external service needs an address"))
		}
		p.put(kindService, s.ID, s)
	}

	// The records include the writes planned above, so the node must exist by now.
	if p.records.Member(p.Node) == nil {
		p.fail(fmt.Errorf("there is no external node %q; give its address", r.Name))
	}

	for _, c := range r.Checks {
		p.putCheck(c)
	}
	return p.done()
}

// withDetails returns s with the fields of old that Registration.KeepDetails keeps.
func withDetails(s definition.Service, old *definition.Service) *definition.Service {
	s.TaggedAddresses = old.TaggedAddresses
	s.SocketPath = old.SocketPath
	s.EnableTagOverride = old.EnableTagOverride
	if old.Weights.Warning != old.Weights.Passing {
		s.Weights.Warning = old.Weights.Warning
	}
	return &s
}

// putCheck completes a check with defaults, cleans its texts, and plans its write.
func (p *planner) putCheck(c Check) {
	c.Name = definition.Plain(c.Name)
	c.ID = cmp.Or(c.ID, c.Name)
	c.Status = cmp.Or(c.Status, service.Critical)
	for _, text := range []*string{&c.Notes, &c.Output} {
		*text = check.Shorten(definition.Printable(*text), maxText/2) // leaves room for the mark of the cut
	}

	switch {
	case c.ID == "":
		p.fail(errors.New("a check needs an ID or a name"))
	case c.ServiceID != "" && p.service(c.ServiceID) == nil:
		p.fail(fmt.Errorf("Unknown service %q for check %q", c.ServiceID, c.ID)) //nolint:staticcheck // Consul's words
	}

	// The check may move from one service to another, which affects both.
	if old := p.records[key(p.Node, kindCheck, c.ID)].check; old != nil {
		p.affect(old.ServiceID)
	}
	p.affect(c.ServiceID)
	p.put(kindCheck, c.ID, c)
}

var listHint = " ('" + suggest.Command("gossip service ls -all") + "' lists all services)"

// Plan implements Request. It plans a deletion even if the key seems to be missing. A store that
// cannot know whether the key exists then refuses the write, instead of reporting success.
func (d Deregistration) Plan(store kv.Reader) (Change, error) {
	p := newPlanner(store, d.Name)
	if d.MustExist {
		if d.ServiceID != "" && !slices.Contains(p.keys, key(p.Node, kindService, d.ServiceID)) {
			p.fail(fmt.Errorf("cannot find %s on the external node %s%s",
				definition.Printable(d.ServiceID), p.Node, listHint))
		} else if !p.Exists {
			p.fail(fmt.Errorf("cannot find the external node %s%s", p.Node, listHint))
		}
	}

	switch {
	case d.ServiceID != "":
		p.affect(d.ServiceID)
		p.delete(key(p.Node, kindService, d.ServiceID))
		for _, k := range p.keys {
			if c := p.records[k].check; c != nil && c.ServiceID == d.ServiceID {
				p.delete(k)
			}
		}
	case d.CheckID != "":
		if c := p.records[key(p.Node, kindCheck, d.CheckID)].check; c != nil {
			p.affect(c.ServiceID)
		}
		p.delete(key(p.Node, kindCheck, d.CheckID))
	default:
		// Remove the whole node, which affects all its services.
		p.affect("")
		p.Writes = []api.KVWrite{{Key: Prefix + p.Node + "/", Prefix: true, Delete: true}}
		if !p.Exists {
			// The prefix matches no known key. Name one key, so that the store has a write to refuse
			// if it cannot know whether the node exists.
			p.delete(key(p.Node, kindNode, ""))
		}
	}
	return p.done()
}
