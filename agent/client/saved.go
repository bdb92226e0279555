package client

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

// ListedMember is a member as 'gossip members -format json' and Serf print it.
type ListedMember struct {
	Name     string            `json:"name"`
	Addr     string            `json:"addr"`
	Port     uint16            `json:"port"`
	Tags     map[string]string `json:"tags"`
	Status   string            `json:"status"`
	Protocol struct {
		Max     uint8 `json:"max"`
		Min     uint8 `json:"min"`
		Version uint8 `json:"version"`
	} `json:"protocol"`

	// With -detailed, if the agent reports it.
	Damped   bool               `json:"damped,omitempty"`
	Note     string             `json:"note,omitempty"`
	Since    time.Time          `json:"since,omitzero"`
	Until    time.Time          `json:"until,omitzero"`
	Services []service.Instance `json:"services,omitempty"`
	Held     bool               `json:"held,omitempty"`
	Version  string             `json:"version,omitempty"` // see api.VersionsResponse
}

// ParseMembers reads a list of members. An empty or incomplete list is an error, because it would remove
// members.
func ParseMembers(text []byte) ([]api.Member, error) {
	var f struct {
		Members []ListedMember `json:"members"`
	}
	if err := json.Unmarshal(text, &f); err != nil {
		var syntax *json.SyntaxError
		if errors.As(err, &syntax) {
			line := 1 + bytes.Count(text[:max(syntax.Offset-1, 0)], []byte("\n"))
			return nil, fmt.Errorf("line %d: it is not JSON: %w", line, err)
		}
		if kind := (*json.UnmarshalTypeError)(nil); errors.As(err, &kind) {
			err = fmt.Errorf("no %s belongs at %s", kind.Value, cmp.Or(kind.Field, "its top"))
		}
		return nil, fmt.Errorf("it is not a list of members: %w; write it with 'gossip members -format json'", err)
	}
	if len(f.Members) == 0 {
		return nil, errors.New("it lists no members; write it with 'gossip members -format json'")
	}
	seen := make(map[string]bool, len(f.Members))
	list := make([]api.Member, 0, len(f.Members))
	for i, m := range f.Members {
		addr, err := parseAddress(m.Addr)
		switch {
		case m.Name == "":
			err = errors.New("it has no name")
		case seen[m.Name]:
			err = errors.New("the name comes twice")
		case m.Status == "":
			err = errors.New("it has no status")
		}
		if err != nil {
			return nil, fmt.Errorf("member %d (%q): %w", i+1, m.Name, err)
		}
		seen[m.Name] = true
		list = append(list, api.Member{
			Name: m.Name, Addr: addr.Addr().AsSlice(), Port: addr.Port(), Tags: m.Tags, Status: m.Status,
			DelegateMin: m.Protocol.Min, DelegateMax: m.Protocol.Max, DelegateCur: m.Protocol.Version,
			Damped: m.Damped, Held: m.Held, Note: m.Note, Registered: m.Services,
		})
	}
	return list, nil
}

// parseAddress parses "10.0.0.1:7946", or an address without a port, for lists that were written by hand.
func parseAddress(text string) (netip.AddrPort, error) {
	if ap, err := netip.ParseAddrPort(text); err == nil {
		return ap, nil
	}
	a, err := netip.ParseAddr(text)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("addr %q is not an IP address with a port, such as 10.0.0.1:7946", text)
	}
	return netip.AddrPortFrom(a, 0), nil
}
