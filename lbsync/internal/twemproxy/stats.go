package twemproxy

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"time"
)

// maxStats limits the size of the statistics, in bytes.
const maxStats = 16 << 20

// dialTimeout is for one connection to the statistics or a pool, both on this host as a rule.
const dialTimeout = 2 * time.Second

// Stats are the statistics of a running nutcracker.
type Stats struct {
	Version string
	Started int64               // Unix time according to nutcracker
	Uptime  int64               // in seconds, by the same clock
	Pools   map[string][]string // sorted names of the servers by pool
}

// ReadStats reads the statistics from nutcracker.
func ReadStats(ctx context.Context, addr string) (Stats, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return Stats{}, err
	}
	defer func() { _ = conn.Close() }()
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return Stats{}, err
	}
	text, err := io.ReadAll(io.LimitReader(conn, maxStats))
	if err != nil {
		return Stats{}, err
	}
	return ParseStats(text)
}

// ParseStats parses the statistics: an object with general values and one object for each pool,
// which has one for each server.
func ParseStats(text []byte) (Stats, error) {
	var head struct {
		Service   string
		Version   string
		Uptime    *int64
		Timestamp *int64
	}
	var all map[string]json.RawMessage
	if err := json.Unmarshal(text, &all); err != nil {
		return Stats{}, fmt.Errorf("the statistics are not a JSON object: %w", err)
	}
	err := json.Unmarshal(text, &head)
	hasTimes := head.Uptime != nil && head.Timestamp != nil
	if err != nil || head.Service != "nutcracker" || !hasTimes {
		return Stats{}, fmt.Errorf("these are not the statistics of nutcracker")
	}

	s := Stats{
		Version: head.Version,
		Started: *head.Timestamp - *head.Uptime,
		Uptime:  *head.Uptime,
		Pools:   map[string][]string{},
	}
	for name, raw := range all {
		pool, ok := asObject(raw)
		if !ok {
			continue // a general value
		}
		servers := map[string]bool{}
		for key, raw := range pool {
			if _, ok := asObject(raw); ok {
				servers[key] = true
			}
		}
		s.Pools[name] = slices.Sorted(maps.Keys(servers))
	}
	return s, nil
}

// asObject returns the fields of a JSON object, and false for any other value.
func asObject(raw json.RawMessage) (map[string]json.RawMessage, bool) {
	var fields map[string]json.RawMessage
	err := json.Unmarshal(raw, &fields)
	return fields, err == nil && fields != nil
}

// instance identifies the process by its start time, which has a resolution of one second. Only
// times of nutcracker are compared, because its clock is some milliseconds behind that of Go.
func (s Stats) instance() string { return fmt.Sprintf("since@%d", s.Started) }

// differs returns how the running pools differ from the file; empty if they do not.
func (s Stats) differs(f File) string {
	if len(s.Pools) != len(f.Pools) {
		return fmt.Sprintf("it has %d pools, not %d", len(s.Pools), len(f.Pools))
	}
	for _, p := range f.Pools {
		var want []string
		for _, server := range p.Servers {
			want = append(want, server.Name)
		}
		slices.Sort(want)
		have, ok := s.Pools[p.Name]
		if !ok {
			return fmt.Sprintf("it has no pool %q", p.Name)
		}
		if !slices.Equal(have, want) {
			return fmt.Sprintf("its pool %q has the servers %q, not %q", p.Name, have, want)
		}
	}
	return ""
}
