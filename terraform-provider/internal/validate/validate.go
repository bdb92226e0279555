// Package validate contains validators for arguments. Their messages say what is wrong and give an
// example. They do no I/O.
package validate

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/hashicorp/terraform-plugin-framework-validators/boolvalidator"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"

	"github.com/gossip/gossip/terraform-provider/internal/keyid"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// The limits of the key-value store, in bytes.
const (
	maxEntryKey   = 512
	maxEntryValue = 512 << 10
)

// text is a validator for strings.
type text struct {
	what  string // follows "value must be"
	check func(string) error
}

var _ validator.String = text{}

func (t text) Description(context.Context) string         { return "value must be " + t.what }
func (t text) MarkdownDescription(context.Context) string { return "value must be " + t.what }

func (t text) ValidateString(_ context.Context, req validator.StringRequest, resp *validator.StringResponse) {
	if req.ConfigValue.IsNull() || req.ConfigValue.IsUnknown() {
		return
	}
	if err := t.check(req.ConfigValue.ValueString()); err != nil {
		resp.Diagnostics.AddAttributeError(req.Path, "The value must be "+t.what, err.Error()+".")
	}
}

// notEmpty is a validator for lists and sets.
type notEmpty struct{}

// NotEmpty requires at least one element that is not null.
func NotEmpty() interface {
	validator.List
	validator.Set
} {
	return notEmpty{}
}

func (notEmpty) Description(context.Context) string {
	return "must have at least 1 element that is not null"
}
func (n notEmpty) MarkdownDescription(ctx context.Context) string { return n.Description(ctx) }

func (n notEmpty) ValidateList(ctx context.Context, req validator.ListRequest, resp *validator.ListResponse) {
	n.check(ctx, req.Path, req.ConfigValue, &resp.Diagnostics)
}

func (n notEmpty) ValidateSet(ctx context.Context, req validator.SetRequest, resp *validator.SetResponse) {
	n.check(ctx, req.Path, req.ConfigValue, &resp.Diagnostics)
}

// collection is a list or a set.
type collection interface {
	attr.Value
	Elements() []attr.Value
}

func (n notEmpty) check(ctx context.Context, at path.Path, value collection, diags *diag.Diagnostics) {
	if value.IsNull() || value.IsUnknown() {
		return
	}
	if slices.ContainsFunc(value.Elements(), func(e attr.Value) bool { return !e.IsNull() }) {
		return
	}
	diags.AddAttributeError(at, "The value is empty", "It "+n.Description(ctx)+".")
}

// Address requires the RPC address of an agent.
func Address() validator.String {
	return text{"the RPC address of an agent", func(s string) error {
		_, err := session.ParseAddress(s)
		return err
	}}
}

// Duration requires a duration of at least least, in the format of [time.ParseDuration].
func Duration(least time.Duration) validator.String {
	return text{"a duration such as 500ms, 10s or 1m30s", func(s string) error {
		d, err := time.ParseDuration(s)
		if err != nil {
			return fmt.Errorf("%q is not a duration; write a number and a unit, such as 500ms, 10s or 1m30s", s)
		}
		if d < least {
			return fmt.Errorf("%s is too short; the minimum is %s", d, least)
		}
		return nil
	}}
}

// NameRegex requires a regular expression (RE2).
func NameRegex() validator.String {
	return text{"a regular expression", func(s string) error {
		if _, err := membership.CompileName(s); err != nil {
			return fmt.Errorf("%q: %w (the syntax is RE2, https://github.com/google/re2/wiki/Syntax)", s, err)
		}
		return nil
	}}
}

// Base64 requires standard base64 with padding. The message never contains the value.
func Base64() validator.String {
	return text{"standard base64", func(s string) error {
		if _, err := base64.StdEncoding.DecodeString(s); err != nil {
			return fmt.Errorf("not standard base64 with padding: %w; use the function base64encode", err)
		}
		return nil
	}}
}

// EventName requires the name of a user event that handlers can subscribe to.
func EventName() validator.String {
	return text{"the name of a user event", func(s string) error { return checkName(s, "user") }}
}

// checkName checks that a handler can subscribe to s as KIND:NAME. kind is "user" or "query".
func checkName(s, kind string) error {
	switch {
	case s == "":
		return fmt.Errorf("the name is empty; use a name that handlers subscribe to, such as "+
			"deploy in %s:deploy", kind)
	case strings.TrimSpace(s) != s:
		return fmt.Errorf("%q begins or ends with a space", s)
	case strings.ContainsAny(s, ",="):
		return fmt.Errorf("%q contains a comma or an equals sign, so no handler %s:NAME can "+
			"subscribe to it", s, kind)
	case strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f }):
		return fmt.Errorf("%q contains a control character", s)
	}
	return nil
}

// Peer requires a gossip address: host or host:port.
func Peer() validator.String { return text{"the gossip address of an agent", checkPeer} }

// Seed requires a gossip address, srv=NAME or exec=COMMAND.
func Seed() validator.String {
	return text{"a seed", func(s string) error {
		kind, rest, ok := strings.Cut(s, "=")
		switch {
		case !ok:
			return checkPeer(s)
		case kind == "exec" && strings.TrimSpace(rest) != "":
			return nil
		case kind == "srv" && rest != "" && !strings.ContainsAny(rest, ":/ \t"):
			return nil
		}
		return errors.New("write an address, exec=COMMAND, or srv=NAME without a port")
	}}
}

// checkPeer refuses a peer that no agent could ever reach. Agents read it as [NODE/]HOST[:PORT], so they
// take 10.0.0.2/24 for the host "24" with the node name "10.0.0.2".
func checkPeer(s string) error {
	if prefix, err := netip.ParsePrefix(s); err == nil {
		return fmt.Errorf("%q has the length of a network prefix; write only the address, %s", s, prefix.Addr())
	}
	notAnAddress := fmt.Errorf("%q is not an address; write host or host:port, such as 10.0.0.2:7946", s)
	if strings.ContainsAny(s, " \t\n") || strings.Contains(s, "://") {
		return notAnAddress
	}
	if strings.HasPrefix(s, "srv=") || strings.HasPrefix(s, "exec=") {
		return nil // the agent looks up a list of addresses
	}

	host := s
	if _, address, named := strings.Cut(s, "/"); named {
		host = address
	}
	if name, port, err := net.SplitHostPort(host); err == nil {
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return fmt.Errorf("%q: port %q is not a number from 1 to 65535", s, port)
		}
		host = name
	}

	if !isHost(host) {
		return notAnAddress
	}
	return nil
}

// isHost reports whether a text is an IP address, or can be a host name.
func isHost(s string) bool {
	if _, err := netip.ParseAddr(strings.Trim(s, "[]")); err == nil {
		return true
	}
	onlyNumbers := strings.Trim(s, "0123456789.") == ""
	return !onlyNumbers && !strings.ContainsAny(s, "/:,[]")
}

// TagKey requires the key of a tag, which must not be empty or contain equals signs or control
// characters.
func TagKey() validator.String {
	return text{"the key of a tag", func(s string) error {
		switch {
		case s == "":
			return errors.New("a key is empty")
		case strings.Contains(s, "="):
			return fmt.Errorf("%q contains an equals sign, which separates key and value", s)
		case strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f }):
			return fmt.Errorf("%q contains a control character", s)
		}
		return nil
	}}
}

// EntryKey requires a key of the key-value store that users may write.
func EntryKey() validator.String {
	return text{"the key of an entry", func(s string) error {
		switch {
		case s == "" || len(s) > maxEntryKey:
			return fmt.Errorf("the key has %d bytes; write 1 to %d", len(s), maxEntryKey)
		case strings.HasPrefix(s, "_"):
			return fmt.Errorf("%q: keys that begin with _ are reserved for agents", s)
		case strings.ContainsFunc(s, unicode.IsControl):
			return fmt.Errorf("%q contains a control character", s)
		}
		return nil
	}}
}

// EntryValue requires a value that fits into an entry. The message never contains the value.
func EntryValue() validator.String { return entryValue(func(s string) int { return len(s) }) }

// EntryValueBase64 is like EntryValue, for the decoded value.
func EntryValueBase64() validator.String {
	return entryValue(func(s string) int {
		value, _ := base64.StdEncoding.DecodeString(s) // Base64 reports the error
		return len(value)
	})
}

func entryValue(size func(string) int) validator.String {
	return text{fmt.Sprintf("at most %d KiB", maxEntryValue>>10), func(s string) error {
		if n := size(s); n > maxEntryValue {
			return fmt.Errorf("the value has %d bytes, but the limit is %d; split it, or write a reference to the data",
				n, maxEntryValue)
		}
		return nil
	}}
}

// QueryName requires the name of a query that handlers can subscribe to.
func QueryName() validator.String {
	return text{"the name of a query", func(s string) error {
		if strings.HasPrefix(s, "_serf_") || strings.HasPrefix(s, "_gossip_") {
			return fmt.Errorf("%q: this prefix is reserved for agents", s)
		}
		return checkName(s, "query")
	}}
}

// KeyID requires the fingerprint of a gossip key.
func KeyID() validator.String {
	return text{"the fingerprint of a gossip key", keyid.Check}
}

// Key requires a gossip key. The message never contains the key.
func Key() validator.String {
	return text{"a gossip key", func(s string) error {
		_, err := keyid.Of(s)
		return err
	}}
}

// TrueConflictsWith rejects true if another top-level argument is set. Unlike ConflictsWith of the
// framework it accepts false, so that a module can pass both of its variables.
func TrueConflictsWith(name string) validator.Bool {
	return trueConflicts{boolvalidator.ConflictsWith(path.MatchRoot(name))}
}

type trueConflicts struct{ validator.Bool }

func (c trueConflicts) ValidateBool(ctx context.Context, req validator.BoolRequest, resp *validator.BoolResponse) {
	if req.ConfigValue.ValueBool() {
		c.Bool.ValidateBool(ctx, req, resp)
	}
}
