// Package record has the entries of other sites in the store. It is pure.
//
//	_site/SITE/gateway/MEMBER    Link, written by that gateway
//	_site/SITE/node/NODE/        Node
//	_site/SITE/node/NODE/ID      an instance, in the format of package catalog
package record

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/format"
)

const (
	gatewayKind = "gateway"
	nodeKind    = "node"
)

// SitePrefix begins all keys of a site.
func SitePrefix(site string) string { return kv.SitePrefix + site + "/" }

// LinksPrefix begins the keys of the links to a site.
func LinksPrefix(site string) string { return SitePrefix(site) + gatewayKind + "/" }

// LinkKey returns the key of a gateway's link to a site.
func LinkKey(site, gateway string) string { return LinksPrefix(site) + url.PathEscape(gateway) }

// CopyPrefix begins the keys of the nodes and instances of a site.
func CopyPrefix(site string) string { return SitePrefix(site) + nodeKind + "/" }

// NodeKey returns the key of a node. With the ID of an instance appended, it is the key of that.
func NodeKey(site, node string) string { return CopyPrefix(site) + url.PathEscape(node) + "/" }

// Key is a parsed key. Either Gateway or Node is set.
type Key struct{ Site, Gateway, Node, ID string }

// ParseKey splits a key into its parts. It reports false for keys that this version does not know.
func ParseKey(key string) (k Key, ok bool) {
	site, rest, _ := strings.Cut(strings.TrimPrefix(key, kv.SitePrefix), "/")
	kind, rest, _ := strings.Cut(rest, "/")
	escaped, id, slashAfterName := strings.Cut(rest, "/")
	k = Key{Site: site, ID: id}

	name, err := url.PathUnescape(escaped)
	if err != nil || name == "" || site == "" {
		return k, false
	}
	if kind == gatewayKind && !slashAfterName {
		k.Gateway = name
		return k, true
	}
	k.Node = name
	return k, kind == nodeKind && slashAfterName
}

// Node is a member or an external node of a site, without its instances.
type Node struct {
	Addr     netip.Addr        `json:"addr,omitzero"` // none if an external node has a host name
	Status   string            `json:"status"`
	Tags     map[string]string `json:"tags,omitempty"`
	External bool              `json:"external,omitzero"`
	Held     bool              `json:"held,omitzero"`
	Down     []string          `json:"down,omitempty"`
	Flapping bool              `json:"flapping,omitzero"`

	// Checks are those of the node, in the format of package catalog.
	Checks json.RawMessage `json:"checks,omitempty"`
}

// NodeOf returns the record of a member of another site.
func NodeOf(m *api.Member) Node {
	addr, _ := netip.AddrFromSlice(m.Addr) // without one, the zero address
	return Node{
		Addr:     addr.Unmap(),
		Status:   m.Status,
		Tags:     m.Tags,
		External: m.External,
		Held:     m.Held,
		Down:     m.Down,
		Flapping: m.Damped,
	}
}

// Member returns the node for a view.
func (n Node) Member(name string) (*view.Member, view.Mark) {
	return view.FromAPI(&api.Member{
		Name:     name,
		Addr:     n.Addr.AsSlice(),
		Status:   n.Status,
		Tags:     n.Tags,
		External: n.External,
		Held:     n.Held,
		Down:     n.Down,
		Damped:   n.Flapping,
	})
}

// ParseNode reads and validates the entry of a node.
func ParseNode(name string, value []byte) (n Node, err error) {
	if err := decode(value, &n); err != nil {
		return n, err
	}
	switch {
	case name == "" || definition.Printable(name) != name:
		return n, errors.New("the name is empty, or contains characters that cannot be printed")
	case !slices.Contains([]string{api.StatusAlive, api.StatusLeaving, api.StatusFailed}, n.Status):
		return n, fmt.Errorf("unknown status %.32q", n.Status)
	case !n.Addr.IsValid() && !n.External, n.Addr.Zone() != "":
		return n, errors.New("the node has no valid address")
	}
	return n, nil
}

// Link is what a gateway reports about a site.
type Link struct {
	// Since is the start of its connection, in Unix milliseconds; 0 without one. Of the gateways that are
	// alive, that with the lowest value writes the copy.
	Since int64 `json:"since,omitzero"`
	// Complete means that the store of the gateway has a current copy.
	Complete bool `json:"complete,omitzero"`
	// CatchUp has the writes that made the copy complete. They can arrive after this entry.
	CatchUp Writes `json:"catch_up,omitzero"`
	// Confirmed is when the copy was last known to be current, in Unix milliseconds.
	Confirmed int64 `json:"confirmed,omitzero"`

	Source     string        `json:"source,omitempty"`
	Sample     []uint32      `json:"sample,omitempty"` // see api.SiteIdentity
	Scope      string        `json:"scope,omitempty"`  // see Scope
	RoundTrip  time.Duration `json:"round_trip,omitzero"`
	StaleLimit time.Duration `json:"stale_limit"`
	Problems   []string      `json:"problems,omitempty"`

	Store string `json:"store,omitempty"` // see api.SiteIdentity
	// Screen means that the site runs on other hosts, so its addresses must not be local ones.
	Screen bool `json:"screen,omitzero"`
	// Isolated means that all current sources of the gateway are isolated in their site.
	Isolated  bool `json:"isolated,omitzero"`
	Tokenless bool `json:"tokenless,omitzero"` // see api.Site
	// Exports are the services of the scope of its token. None means all, or more than MaxExports.
	Exports []string `json:"exports,omitempty"`
	// Faults are also in Problems. See api.SiteGateway.
	Faults  []string `json:"faults,omitempty"`
	Expires int64    `json:"expires,omitzero"` // Unix seconds
}

// MaxExports keeps a Link small.
const MaxExports = 256

// A gateway writes its Link again after each Renewal. Without that, the Link counts only for Lease,
// because the member may have returned without the site in its settings.
const (
	Renewal = 2 * time.Minute
	Lease   = 5 * time.Minute
)

// ParseLink reads the entry of a link.
func ParseLink(value []byte) (l Link, err error) {
	err = decode(value, &l)
	l.Source = definition.Printable(l.Source)
	for _, list := range [][]string{l.Problems, l.Faults} {
		for i, text := range list {
			list[i] = definition.Printable(text)
		}
	}
	return l, err
}

// Writes counts the entries of a copy whose version is above After, with tombstones.
type Writes struct {
	After kv.Version `json:"after"`
	Count int        `json:"count"`
}

// CountWrites returns the Writes of a site in a store.
func CountWrites(store kv.Reader, site string, after kv.Version) Writes {
	w := Writes{After: after}
	store.Each(CopyPrefix(site), "", func(e *kv.Entry) bool {
		if e.Version > after {
			w.Count++
		}
		return true
	})
	return w
}

// Live returns the entries below a prefix, without tombstones.
func Live(store kv.Reader, prefix string) (live []*kv.Entry) {
	store.Each(prefix, "", func(e *kv.Entry) bool {
		if !e.Deleted {
			live = append(live, e)
		}
		return true
	})
	return live
}

// Encode returns the value of an entry.
func Encode[T Node | Link](record T) []byte {
	value, _ := json.Marshal(record) //nolint:errchkjson // texts and numbers only
	return value
}

// decode reads format version 1, which has no marker.
func decode(value []byte, record any) error {
	if err := format.CheckJSON("the entry of the site", value, 1); err != nil {
		return err
	}
	return json.Unmarshal(value, record)
}
