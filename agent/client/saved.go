package client

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/jsontext"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/agent/x/textfile"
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
	Down     []string           `json:"down,omitempty"`
	Version  string             `json:"version,omitempty"` // see api.VersionsResponse
}

// ReadMembers reads a file for [ParseMembers], in any encoding of package textfile. Errors name the
// file.
func ReadMembers(path string) ([]api.Member, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()

	text, err := textfile.Read(f, maxMembersFile)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	list, err := ParseMembers(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return list, nil
}

// maxMembersFile is the limit of ReadMembers in bytes: all services of a cluster, indented.
const maxMembersFile = 128 << 20

// listedStatuses are the statuses in a list of members. Serf also has "none".
var listedStatuses = []string{api.StatusAlive, api.StatusLeaving, api.StatusLeft, api.StatusFailed, "none"}

// ParseMembers reads a list of members as 'gossip members -format json' prints it. An empty or
// incomplete list is an error, because it would remove members.
func ParseMembers(text []byte) ([]api.Member, error) {
	var f struct {
		Members []ListedMember `json:"members"`
	}
	if err := jsontext.Unmarshal(text, &f); err != nil {
		return nil, fmt.Errorf("%w; write the list with '%s'",
			err, suggest.Command("gossip members -format json"))
	}
	if len(f.Members) == 0 {
		return nil, errors.New("it lists no members; write it with '" +
			suggest.Command("gossip members -format json") + "'")
	}

	seen := make(map[string]bool, len(f.Members))
	list := make([]api.Member, 0, len(f.Members))
	for i, m := range f.Members {
		m.Status = strings.ToLower(strings.TrimSpace(m.Status))
		var addr netip.AddrPort
		var err error
		switch {
		case m.Name == "":
			err = errors.New("it has no name")
		case seen[m.Name]:
			err = errors.New("the name comes twice")
		case m.Status == "":
			err = errors.New("it has no status")
		case !slices.Contains(listedStatuses, m.Status):
			err = fmt.Errorf("the status is %q, but must be alive, leaving, left or failed", m.Status)
		default:
			addr, err = parseAddress(m.Addr)
		}
		if err != nil {
			return nil, fmt.Errorf("member %d (%q): %w", i+1, m.Name, err)
		}

		seen[m.Name] = true
		list = append(list, api.Member{
			Name:        m.Name,
			Addr:        addr.Addr().AsSlice(),
			Port:        addr.Port(),
			Tags:        m.Tags,
			Status:      m.Status,
			DelegateMin: m.Protocol.Min,
			DelegateMax: m.Protocol.Max,
			DelegateCur: m.Protocol.Version,
			Damped:      m.Damped,
			Held:        m.Held,
			Down:        m.Down,
			Note:        m.Note,
			Registered:  m.Services,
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
