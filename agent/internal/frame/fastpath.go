package frame

import (
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/wire/msgpack"
)

// Lists of members are the only large messages; headers and user events are the most frequent. This
// file handles them without reflection: encoding takes a tenth of the time, and decoding a quarter.
// The bytes are the same.

// typicalMemberSize is the number of bytes of a member with some tags.
const typicalMemberSize = 256

func appendResponseHeader(b []byte, h *api.ResponseHeader) []byte {
	c := msgpack.Encoder(b)
	c.Object(func(c *msgpack.Codec) {
		msgpack.Field(c, "Error", &h.Error, msgpack.Text)
		msgpack.Field(c, "Seq", &h.Seq, msgpack.Number)
	})
	return c.Bytes()
}

func appendUserEvent(b []byte, e *api.UserEventRecord) []byte {
	c := msgpack.Encoder(b)
	c.Object(func(c *msgpack.Codec) {
		msgpack.Field(c, "Coalesce", &e.Coalesce, msgpack.Flag)
		msgpack.Field(c, "Event", &e.Event, msgpack.Text)
		msgpack.Field(c, "LTime", &e.LTime, msgpack.Number)
		msgpack.Field(c, "Name", &e.Name, msgpack.Text)
		msgpack.Field(c, "Payload", &e.Payload, msgpack.Blob)
	})
	return c.Bytes()
}

func appendMembersResponse(b []byte, resp *api.MembersResponse) []byte {
	c := msgpack.Encoder(slices.Grow(b, typicalMemberSize*len(resp.Members)))
	membersResponse(&c, resp)
	return c.Bytes()
}

func appendMemberEvent(b []byte, e *api.MemberEventRecord) []byte {
	c := msgpack.Encoder(slices.Grow(b, typicalMemberSize*len(e.Members)))
	c.Object(func(c *msgpack.Codec) {
		msgpack.Field(c, "Event", &e.Event, msgpack.Text)
		msgpack.Field(c, "Members", &e.Members, members)
	})
	return c.Bytes()
}

func decodeMembersResponse(b []byte, resp *api.MembersResponse) error {
	c := msgpack.Decoder(b)
	c.Share()
	membersResponse(&c, resp)
	return c.Err()
}

// membersResponse encodes or decodes resp, depending on the direction of c.
func membersResponse(c *msgpack.Codec, resp *api.MembersResponse) {
	c.Object(func(c *msgpack.Codec) {
		if !c.Writing() || resp.Confidence != nil {
			msgpack.Field(c, "Confidence", &resp.Confidence, reflected)
		}
		msgpack.Field(c, "Members", &resp.Members, members)
	})
}

func appendWatchRecord(b []byte, r *api.WatchRecord) []byte {
	c := msgpack.Encoder(slices.Grow(b, typicalMemberSize*len(r.Members)))
	watchRecord(&c, r)
	return c.Bytes()
}

func decodeWatchRecord(b []byte, r *api.WatchRecord) error {
	c := msgpack.Decoder(b)
	c.Share()
	watchRecord(&c, r)
	return c.Err()
}

// watchRecord encodes or decodes r, depending on the direction of c. Encoding leaves out empty
// fields, except for Revision.
func watchRecord(c *msgpack.Codec, r *api.WatchRecord) {
	c.Object(func(c *msgpack.Codec) {
		decoding := !c.Writing()

		if decoding || r.Confidence != nil {
			msgpack.Field(c, "Confidence", &r.Confidence, reflected)
		}
		if decoding || len(r.Deregistered) > 0 {
			msgpack.Field(c, "Deregistered", &r.Deregistered, reflected)
		}
		if decoding || len(r.Details) > 0 {
			msgpack.Field(c, "Details", &r.Details, reflected)
		}
		if decoding || len(r.Members) > 0 {
			msgpack.Field(c, "Members", &r.Members, members)
		}
		if decoding || r.More {
			msgpack.Field(c, "More", &r.More, msgpack.Flag)
		}
		if decoding || len(r.NodeChecks) > 0 {
			msgpack.Field(c, "NodeChecks", &r.NodeChecks, reflected)
		}
		if decoding || len(r.Removed) > 0 {
			msgpack.Field(c, "Removed", &r.Removed, reflected)
		}
		msgpack.Field(c, "Revision", &r.Revision, msgpack.Number)
		if decoding || len(r.Suspects) > 0 {
			msgpack.Field(c, "Suspects", &r.Suspects, reflected)
		}
	})
}

func members(c *msgpack.Codec, list *[]api.Member) { msgpack.List(c, list, member) }

// member encodes or decodes m, depending on the direction of c. The fields are in alphabetical order
// (Serf reference 4.4). Those that Serf lacks are encoded only if they have a value.
func member(c *msgpack.Codec, m *api.Member) {
	c.Object(func(c *msgpack.Codec) {
		decoding := !c.Writing()

		msgpack.Field(c, "Addr", &m.Addr, msgpack.Blob)
		if decoding || m.Damped {
			msgpack.Field(c, "Damped", &m.Damped, msgpack.Flag)
		}
		msgpack.Field(c, "DelegateCur", &m.DelegateCur, msgpack.Number)
		msgpack.Field(c, "DelegateMax", &m.DelegateMax, msgpack.Number)
		msgpack.Field(c, "DelegateMin", &m.DelegateMin, msgpack.Number)
		if decoding || len(m.Down) > 0 {
			msgpack.Field(c, "Down", &m.Down, reflected)
		}
		if decoding || m.External {
			msgpack.Field(c, "External", &m.External, msgpack.Flag)
		}
		if decoding || m.Held {
			msgpack.Field(c, "Held", &m.Held, msgpack.Flag)
		}
		if decoding || m.HostName != "" {
			msgpack.Field(c, "HostName", &m.HostName, msgpack.Text)
		}
		msgpack.Field(c, "Name", &m.Name, msgpack.Text)
		if decoding || m.Note != "" {
			msgpack.Field(c, "Note", &m.Note, msgpack.SharedText)
		}
		msgpack.Field(c, "Port", &m.Port, msgpack.Number)
		msgpack.Field(c, "ProtocolCur", &m.ProtocolCur, msgpack.Number)
		msgpack.Field(c, "ProtocolMax", &m.ProtocolMax, msgpack.Number)
		msgpack.Field(c, "ProtocolMin", &m.ProtocolMin, msgpack.Number)
		if decoding || len(m.Registered) > 0 {
			msgpack.Field(c, "Registered", &m.Registered, reflected)
		}
		if decoding || m.Since != 0 {
			msgpack.Field(c, "Since", &m.Since, msgpack.Number)
		}
		if decoding || m.Site != "" {
			msgpack.Field(c, "Site", &m.Site, msgpack.SharedText)
		}
		msgpack.Field(c, "Status", &m.Status, msgpack.SharedText)
		msgpack.Field(c, "Tags", &m.Tags, func(c *msgpack.Codec, tags *map[string]string) {
			msgpack.Table(c, tags, msgpack.SharedText)
		})
		if decoding || m.Until != 0 {
			msgpack.Field(c, "Until", &m.Until, msgpack.Number)
		}
	})
}

// reflected encodes or decodes v with the msgpack library. v must consist of strings and numbers
// alone, so that encoding it cannot fail.
func reflected[T any](c *msgpack.Codec, v *T) {
	encode := func(b []byte) []byte {
		b, _ = appendValue(b, *v)
		return b
	}
	decode := func(b []byte) (int, error) { return decodeValue(b, v) }
	c.Other(encode, decode)
}
