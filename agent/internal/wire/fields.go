package wire

import (
	"errors"
	"net/netip"

	"github.com/gossip/gossip/agent/internal/wire/lamport"
	"github.com/gossip/gossip/agent/internal/wire/msgpack"
)

// Encode returns the whole message: the type byte and the msgpack value.
func Encode(m Message) []byte { return AppendMessage(make([]byte, 0, 128), m) }

// AppendMessage appends the whole message to b.
func AppendMessage(b []byte, m Message) []byte {
	c := msgpack.OldEncoder(append(b, byte(m.Type())))
	if member, ok := m.(*Member); ok && member == nil {
		c.Nil()
		return c.Bytes()
	}
	c.Object(m.fields)
	if r, ok := m.(*Relay); ok {
		return append(c.Bytes(), r.Inner...)
	}
	return c.Bytes()
}

// Each message lists its fields once, for encoding and decoding. The order is that in which Serf
// writes them: alphabetical, except for fields that only gossip agents know.

func (m *Leave) fields(c *msgpack.Codec) {
	msgpack.Field(c, "LTime", &m.LTime, msgpack.Number)
	msgpack.Field(c, "Node", &m.Node, msgpack.Text)
	msgpack.Field(c, "Prune", &m.Prune, msgpack.Flag)
}

func (m *Join) fields(c *msgpack.Codec) {
	msgpack.Field(c, "LTime", &m.LTime, msgpack.Number)
	msgpack.Field(c, "Node", &m.Node, msgpack.Text)
}

// fields encodes or decodes the message, depending on c.
func (m *PushPull) fields(c *msgpack.Codec) {
	msgpack.Field(c, "EventLTime", &m.EventLTime, msgpack.Number)
	msgpack.Field(c, "Events", &m.Events, slots)
	msgpack.Field(c, "LTime", &m.LTime, msgpack.Number)
	msgpack.Field(c, "LeftMembers", &m.LeftMembers, texts)
	msgpack.Field(c, "QueryLTime", &m.QueryLTime, msgpack.Number)
	msgpack.Field(c, "StatusLTimes", &m.StatusLTimes, times)

	// Only gossip agents know these fields. They are always decoded, but encoded only if set.
	if !c.Writing() || len(m.Absent) > 0 {
		msgpack.Field(c, "Absent", &m.Absent, texts)
	}
	if !c.Writing() || len(m.Disowned) > 0 {
		msgpack.Field(c, "Disowned", &m.Disowned, texts)
	}
	if !c.Writing() || m.Joining {
		msgpack.Field(c, "Joining", &m.Joining, msgpack.Flag)
	}
	if !c.Writing() || len(m.Stores) > 0 {
		msgpack.Field(c, "Stores", &m.Stores, texts)
	}
	if !c.Writing() || m.Shared {
		msgpack.Field(c, "Shared", &m.Shared, msgpack.Flag)
	}
	if !c.Writing() || m.Site != "" {
		msgpack.Field(c, "Site", &m.Site, msgpack.Text)
	}
	stampFields(c, &m.Stamp)
}

// stampFields adds the fields of a stamp to a message. They are encoded only if set.
func stampFields(c *msgpack.Codec, s *lamport.Stamp) {
	if !c.Writing() || s.Millis != 0 {
		msgpack.Field(c, "St", &s.Millis, msgpack.Number)
	}
	if !c.Writing() || s.After != 0 {
		msgpack.Field(c, "Af", &s.After, msgpack.Number)
	}
}

func (s *EventSlot) fields(c *msgpack.Codec) {
	msgpack.Field(c, "Events", &s.Events, func(c *msgpack.Codec, events *[]SlotEvent) {
		msgpack.FullList(c, events, func(c *msgpack.Codec, e *SlotEvent) { c.Object(e.fields) })
	})
	msgpack.Field(c, "LTime", &s.LTime, msgpack.Number)
}

func (e *SlotEvent) fields(c *msgpack.Codec) {
	msgpack.Field(c, "Name", &e.Name, msgpack.Text)
	msgpack.Field(c, "Payload", &e.Payload, msgpack.Blob)
	if !c.Writing() || e.Sent != 0 {
		msgpack.Field(c, "At", &e.Sent, msgpack.Number)
	}
	if !c.Writing() || e.Coalesce {
		msgpack.Field(c, "CC", &e.Coalesce, msgpack.Flag)
	}
	stampFields(c, &e.Stamp)
}

func (m *UserEvent) fields(c *msgpack.Codec) {
	msgpack.Field(c, "CC", &m.Coalesce, msgpack.Flag)
	msgpack.Field(c, "LTime", &m.LTime, msgpack.Number)
	msgpack.Field(c, "Name", &m.Name, msgpack.Text)
	msgpack.Field(c, "Payload", &m.Payload, msgpack.Blob)
	if !c.Writing() || m.Sent != 0 {
		msgpack.Field(c, "At", &m.Sent, msgpack.Number)
	}
	stampFields(c, &m.Stamp)
}

func (m *Query) fields(c *msgpack.Codec) {
	msgpack.Field(c, "Addr", &m.Addr, msgpack.Address)
	msgpack.Field(c, "Filters", &m.Filters, blobs)
	msgpack.Field(c, "Flags", &m.Flags, msgpack.Number)
	msgpack.Field(c, "ID", &m.ID, msgpack.Number)
	msgpack.Field(c, "LTime", &m.LTime, msgpack.Number)
	msgpack.Field(c, "Name", &m.Name, msgpack.Text)
	msgpack.Field(c, "Payload", &m.Payload, msgpack.Blob)
	msgpack.Field(c, "Port", &m.Port, msgpack.Number)
	msgpack.Field(c, "RelayFactor", &m.RelayFactor, msgpack.Number)
	msgpack.Field(c, "SourceNode", &m.SourceNode, msgpack.Text)
	msgpack.Field(c, "Timeout", &m.Timeout, msgpack.Signed)
}

func (m *QueryResponse) fields(c *msgpack.Codec) {
	msgpack.Field(c, "Flags", &m.Flags, msgpack.Number)
	msgpack.Field(c, "From", &m.From, msgpack.Text)
	msgpack.Field(c, "ID", &m.ID, msgpack.Number)
	msgpack.Field(c, "LTime", &m.LTime, msgpack.Number)
	msgpack.Field(c, "Payload", &m.Payload, msgpack.Blob)
}

func (m *Member) fields(c *msgpack.Codec) {
	msgpack.Field(c, "Addr", &m.Addr, msgpack.Address)
	msgpack.Field(c, "DelegateCur", &m.DelegateCur, msgpack.Number)
	msgpack.Field(c, "DelegateMax", &m.DelegateMax, msgpack.Number)
	msgpack.Field(c, "DelegateMin", &m.DelegateMin, msgpack.Number)
	msgpack.Field(c, "Name", &m.Name, msgpack.Text)
	msgpack.Field(c, "Port", &m.Port, msgpack.Number)
	msgpack.Field(c, "ProtocolCur", &m.ProtocolCur, msgpack.Number)
	msgpack.Field(c, "ProtocolMax", &m.ProtocolMax, msgpack.Number)
	msgpack.Field(c, "ProtocolMin", &m.ProtocolMin, msgpack.Number)
	msgpack.Field(c, "Status", &m.Status, msgpack.Signed)
	msgpack.Field(c, "Tags", &m.Tags, tags)
}

func (m *KeyRequest) fields(c *msgpack.Codec) {
	msgpack.Field(c, "Key", &m.Key, func(c *msgpack.Codec, key *[]byte) {
		if c.Writing() && *key == nil {
			key = &[]byte{} // a list request has an empty key, not nil (Serf reference 7)
		}
		msgpack.Blob(c, key)
	})
	if !c.Writing() || m.Detail {
		msgpack.Field(c, "Detail", &m.Detail, msgpack.Flag)
	}
}

func (m *KeyResponse) fields(c *msgpack.Codec) {
	msgpack.Field(c, "Keys", &m.Keys, texts)
	msgpack.Field(c, "Message", &m.Message, msgpack.Text)
	msgpack.Field(c, "PrimaryKey", &m.PrimaryKey, msgpack.Text)
	msgpack.Field(c, "Result", &m.Result, msgpack.Flag)
	if !c.Writing() || m.Storage != "" {
		msgpack.Field(c, "Failed", &m.Failed, texts)
		msgpack.Field(c, "StartKey", &m.StartKey, msgpack.Text)
		msgpack.Field(c, "Storage", &m.Storage, msgpack.Text)
	}
}

func (m *Relay) fields(c *msgpack.Codec) {
	msgpack.Field(c, "DestAddr", &m.DestAddr, func(c *msgpack.Codec, v *netip.AddrPort) {
		// Encoding reads a, and decoding overwrites it.
		a := destAddr{v.Addr(), int64(v.Port()), v.Addr().Zone()}
		c.Object(a.fields)
		if a.port < 0 || a.port > 0xffff {
			c.Fail(errPort)
		}
		*v = netip.AddrPortFrom(a.ip.WithZone(a.zone), uint16(a.port))
	})
	msgpack.Field(c, "DestName", &m.DestName, msgpack.Text)
}

var errPort = errors.New("number out of range")

// destAddr is the encoded form of Relay.DestAddr.
type destAddr struct {
	ip   netip.Addr
	port int64
	zone string
}

func (a *destAddr) fields(c *msgpack.Codec) {
	msgpack.Field(c, "IP", &a.ip, msgpack.Address)
	msgpack.Field(c, "Port", &a.port, msgpack.Signed)
	msgpack.Field(c, "Zone", &a.zone, msgpack.Text)
}

func (t *TagFilter) fields(c *msgpack.Codec) {
	msgpack.Field(c, "Expr", &t.Expr, msgpack.Text)
	msgpack.Field(c, "Tag", &t.Tag, msgpack.Text)
}

func texts(c *msgpack.Codec, v *[]string) { msgpack.List(c, v, msgpack.Text) }
func blobs(c *msgpack.Codec, v *[][]byte) { msgpack.List(c, v, msgpack.Blob) }

func tags(c *msgpack.Codec, v *map[string]string)        { msgpack.Table(c, v, msgpack.Text) }
func times(c *msgpack.Codec, v *map[string]lamport.Time) { msgpack.Table(c, v, msgpack.Number) }

// slots encodes or decodes a list of event slots, in which nil is an empty slot.
func slots(c *msgpack.Codec, v *[]*EventSlot) {
	msgpack.List(c, v, func(c *msgpack.Codec, slot **EventSlot) {
		if c.Writing() {
			if *slot == nil {
				c.Nil()
			} else {
				c.Object((*slot).fields)
			}
			return
		}

		if isNil := c.Nil(); isNil {
			return
		}
		if *slot == nil {
			*slot = &EventSlot{}
		}
		c.Object((*slot).fields)
	})
}
