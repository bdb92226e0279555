package consulapi

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/netip"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// The types below have the fields that clients read, with Consul's names. Lists and objects are never
// null, because some clients fail on that. The exception is a node without tagged addresses: Java's
// client requires "wan" in that object, so it is null.

type nodeShape struct {
	ID              string // UUID
	Node            string
	Address         string
	Datacenter      string
	TaggedAddresses map[string]string
	Meta            map[string]string
	CreateIndex     uint64
	ModifyIndex     uint64
}

type serviceShape struct {
	Kind              string `json:"-"` // always empty; clients filter by it
	ID                string
	Service           string
	Tags              []string
	Address           string // "" is that of the node
	TaggedAddresses   map[string]addressShape
	Meta              map[string]string
	Port              int
	SocketPath        string `json:",omitempty"`
	Weights           weightsShape
	EnableTagOverride bool
	Datacenter        string `json:",omitempty"` // only of the agent's own services
	ContentHash       string `json:",omitempty"` // likewise
	CreateIndex       uint64
	ModifyIndex       uint64

	Connect connectShape `json:"-"`
	Proxy   proxyShape   `json:"-"`
}

type addressShape struct {
	Address string
	Port    int
}

type weightsShape struct{ Passing, Warning int }

type checkShape struct {
	Node        string
	CheckID     string
	Name        string
	Status      service.Status
	Notes       string
	Output      string
	ServiceID   string
	ServiceName string
	ServiceTags []string
	Type        string
	Interval    string
	Timeout     string
	ExposedPort int
	Definition  definitionShape `bexpr:"-"`
	CreateIndex uint64
	ModifyIndex uint64
}

// definitionShape is a JSON object, or "" for an empty one: null would crash the official Go client.
type definitionShape string

// MarshalJSON returns the object.
func (d definitionShape) MarshalJSON() ([]byte, error) { return []byte(cmp.Or(d, "{}")), nil }

// connectShape and proxyShape are always empty. Clients filter by them to leave out the mesh.
type connectShape struct{ Native bool }

type proxyShape struct {
	DestinationServiceName, DestinationServiceID, LocalServiceAddress, Mode string
	LocalServicePort                                                        int
	MeshGateway                                                             struct{ Mode string }
	Upstreams                                                               []struct {
		DestinationType, DestinationName, Datacenter, LocalBindAddress string
		LocalBindPort                                                  int
	}
}

type catalogShape struct {
	ID                       string // of the node
	Node                     string
	Address                  string
	Datacenter               string
	TaggedAddresses          map[string]string
	NodeMeta                 map[string]string
	ServiceKind              string
	ServiceID                string
	ServiceName              string
	ServiceTags              []string
	ServiceAddress           string
	ServiceTaggedAddresses   map[string]addressShape
	ServiceWeights           weightsShape
	ServiceMeta              map[string]string
	ServicePort              int
	ServiceSocketPath        string `json:",omitempty"`
	ServiceEnableTagOverride bool
	CreateIndex              uint64
	ModifyIndex              uint64

	ServiceConnect connectShape `json:"-"`
	ServiceProxy   proxyShape   `json:"-"`
}

type healthShape struct {
	Node    nodeShape
	Service serviceShape
	Checks  []checkShape
}

type kvShape struct {
	LockIndex   uint64
	Key         string
	Flags       uint64
	Value       []byte // base64; null if empty
	CreateIndex uint64
	ModifyIndex uint64
}

type memberShape struct {
	Name                                  string
	Addr                                  string
	Port                                  uint16
	Tags                                  map[string]string
	Status                                int // 1 alive, 2 leaving, 3 left, 4 failed
	ProtocolMin, ProtocolMax, ProtocolCur uint8
	DelegateMin, DelegateMax, DelegateCur uint8
}

func newMember(m *view.Member) memberShape {
	return memberShape{
		Name:        m.Name,
		Addr:        m.Addr.Unmap().String(),
		Port:        m.Port,
		Tags:        m.Tags,
		Status:      int(m.Status),
		ProtocolMin: m.ProtocolMin,
		ProtocolMax: m.ProtocolMax,
		ProtocolCur: m.ProtocolCur,
		DelegateMin: m.DelegateMin,
		DelegateMax: m.DelegateMax,
		DelegateCur: m.DelegateCur,
	}
}

// nodeID returns a UUID that is the same on all agents.
func nodeID(name string) string {
	sum := sha256.Sum256([]byte(name))
	sum[6] = sum[6]&0x0f | 0x80 // version 8, made from own data (RFC 9562, section 5.8)
	sum[8] = sum[8]&0x3f | 0x80 // the variant
	text := hex.EncodeToString(sum[:16])
	return text[:8] + "-" + text[8:12] + "-" + text[12:16] + "-" + text[16:20] + "-" + text[20:]
}

func notNil[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

func notNilMap[V any](m map[string]V) map[string]V {
	if m == nil {
		return map[string]V{}
	}
	return m
}

// taggedAddresses returns own, with the addresses that Consul adds to each service.
func taggedAddresses(ip netip.Addr, port uint16, own map[string]definition.Address) map[string]addressShape {
	all := map[string]addressShape{}
	if ip.Is4() {
		all["lan_ipv4"] = addressShape{ip.String(), int(port)}
		all["wan_ipv4"] = all["lan_ipv4"]
	} else if ip.IsValid() {
		all["lan_ipv6"] = addressShape{ip.String(), int(port)}
		all["wan_ipv6"] = all["lan_ipv6"]
	}
	for name, a := range own {
		all[name] = addressShape{a.Address, int(a.Port)}
	}
	return all
}

func contentHash(v any) string {
	text, _ := json.Marshal(v) // the shapes can always be encoded
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}
