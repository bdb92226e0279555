package gateway

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/catalog"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/sites/record"
)

var errTooLarge = errors.New("the exported services exceed max_size")

func tooLarge(limit int) error {
	return fmt.Errorf("%w (%d MiB); raise it on all gateways, or narrow the scope of the token", errTooLarge, limit>>20)
}

// replica is the catalog of one agent of another site, as the entries for the store. It does no I/O.
type replica struct {
	site  string
	limit int // in bytes, as the store counts them

	// Only stage uses these, so it needs no lock.
	parser     catalog.Parser
	staged     []change
	stagedSize int

	nodes   map[string]*node
	size    int
	invalid map[string]string // why an entry is left out, by its key
}

// node has the values of a node's entries by the ID of the instance. Its own has the ID "".
type node struct {
	values map[string][]byte
	failed bool
}

// change sets one entry, or removes it if value is nil. The ID "" stands for the entry of the node
// itself, whose removal also removes all instances.
type change struct {
	node, id string
	value    []byte
	failed   bool
	invalid  error // why the value must not be stored
}

// maxInvalid limits the memory for invalid entries.
const maxInvalid = 1000

func newReplica(site string, limit int) *replica {
	return &replica{site: site, limit: limit, nodes: map[string]*node{}, invalid: map[string]string{}}
}

// stage converts a record of the watch into changes, which commit applies later. It validates each
// value by parsing it as readers will. It returns an error only if too much is staged.
//
// A change without an ID is about the node itself, so instances with an empty ID are skipped. A
// change without a value is a removal.
func (r *replica) stage(rec api.WatchRecord) error {
	for _, name := range rec.Removed {
		r.add(change{node: name})
	}

	for n := range rec.Members {
		m := &rec.Members[n]
		value := encodeNode(m, rec)
		_, err := record.ParseNode(m.Name, value)
		r.add(change{node: m.Name, value: value, failed: m.Status == api.StatusFailed, invalid: err})

		for _, id := range rec.Deregistered[m.Name] {
			if id != "" {
				r.add(change{node: m.Name, id: id})
			}
		}

		for at, i := range m.Registered {
			if details := rec.Details[m.Name]; at < len(details) {
				i.Detail = details[at].Detail
				i.Results = details[at].Results
			}
			value, err := catalog.Encode(i)
			if err == nil {
				_, err = r.parser.Parse(i.ID, value)
			}
			if i.ID != "" {
				r.add(change{node: m.Name, id: i.ID, value: value, invalid: err})
			}
		}
	}

	if r.stagedSize > 2*r.limit { // a revision can remove one catalog and add another
		return tooLarge(r.limit)
	}
	return nil
}

// encodeNode returns the entry of a node. Readers validate its checks, and ignore invalid ones.
func encodeNode(m *api.Member, rec api.WatchRecord) []byte {
	n := record.NodeOf(m)
	if own, ok := rec.NodeChecks[m.Name]; ok {
		own.Instance.Detail = own.Details.Detail
		own.Instance.Results = own.Details.Results
		n.Checks, _ = catalog.Encode(own.Instance) // they also count in the state of each instance
	}
	return record.Encode(n)
}

// add stages a change. It marks the change as invalid if the store would refuse its key or its
// size.
func (r *replica) add(c change) {
	key := record.NodeKey(r.site, c.node) + c.id
	if len(c.value) > kv.MaxValue {
		c.invalid = kv.ErrValueSize
	}
	if c.value != nil {
		c.invalid = cmp.Or(c.invalid, kv.CheckKey(key))
	}
	r.staged = append(r.staged, c)
	r.stagedSize += kv.Size(key, c.value)
}

// commit applies the staged changes. It returns their nodes, and by how much the store can grow.
func (r *replica) commit() (nodes []string, growth int, err error) {
	for _, c := range r.staged {
		if len(nodes) == 0 || nodes[len(nodes)-1] != c.node {
			nodes = append(nodes, c.node)
		}
		r.apply(c)
	}
	growth = r.stagedSize
	r.staged = nil
	r.stagedSize = 0
	if r.size > r.limit {
		return nil, 0, tooLarge(r.limit)
	}
	return nodes, growth, nil
}

// apply carries out one change, and keeps r.size and r.invalid up to date. A node has one value for
// each instance ID, and its own value under the empty ID. A change without a value is a removal.
func (r *replica) apply(c change) {
	prefix := record.NodeKey(r.site, c.node)
	n := r.nodes[c.node]
	if n == nil {
		n = &node{values: map[string][]byte{}}
		r.nodes[c.node] = n
	}

	// Remove the old value. If the change removes the node, remove all its values.
	ids := []string{c.id}
	if c.id == "" && c.value == nil {
		ids = slices.Collect(maps.Keys(n.values))
	}
	for _, id := range ids {
		if old, ok := n.values[id]; ok {
			r.size -= kv.Size(prefix+id, old)
		}
		delete(n.values, id)
		delete(r.invalid, prefix+id)
	}

	// Add the new value. An invalid entry is kept without its value, so that it counts for the
	// size. Otherwise a source could send any number of them.
	if c.id == "" {
		n.failed = c.failed
	}
	if c.invalid != nil {
		c.value = nil
		if len(r.invalid) < maxInvalid {
			r.invalid[prefix+c.id] = fmt.Sprintf("%.64q on %.64q: %.120v", c.id, c.node, c.invalid)
		}
	}
	if c.value != nil || c.invalid != nil {
		n.values[c.id] = c.value
		r.size += kv.Size(prefix+c.id, c.value)
	}

	if len(n.values) == 0 {
		delete(r.nodes, c.node)
	}
}

// problem describes the entries that are left out, or returns "".
func (r *replica) problem() string {
	if len(r.invalid) == 0 {
		return ""
	}
	keys := slices.Collect(maps.Keys(r.invalid))
	return "invalid nodes or instances are left out, such as " + r.invalid[slices.Min(keys)]
}
