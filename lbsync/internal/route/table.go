package route

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Spare is the number of backends that are added for future claims. HAProxy before 3.4 cannot add
// a backend without a reload, and a reload cuts the streams of all services at hard-stop-after.
const Spare = 250

// Claim is a route that instances of a service ask for. Each claim has its own backend.
type Claim struct {
	Service string `json:"service"`
	Route   string `json:"route"`
	// Number is that of its backend. No other claim ever gets it, so a stale map cannot lead to
	// another service.
	Number int `json:"number"`
	// Tags are the spellings of the route if only some instances of the service have it.
	Tags []string `json:"tags,omitempty"`
}

// Name identifies the claim in the status, in metrics and in orders.
func (c Claim) Name() string { return c.Service + "@" + c.Route }

// ClaimOf is the reverse of Name, without the number and the tags. It returns false for the name of
// any other service.
func ClaimOf(name string) (c Claim, ok bool) {
	c.Service, c.Route, ok = strings.Cut(name, "@")
	return c, ok
}

// Table is what was found in the cluster. It is saved, and never modified.
type Table struct {
	// Known means that the table is the result of Find.
	Known bool `json:"known"`
	// Lost means that the files have routes of an unknown table. They must stay until Find.
	Lost bool `json:"-"`

	Services []string          `json:"services,omitempty"` // for service "*", sorted
	Claims   []Claim           `json:"claims,omitempty"`   // sorted by route and service
	Owners   map[string]string `json:"owners,omitempty"`   // by route; "" if its entry is invalid
	Backends []int             `json:"backends,omitempty"` // in the file: used, retired and spare ones
	Next     int               `json:"next,omitempty"`     // the first number that no claim has had
}

// Equal reports whether both tables give the same configuration.
func (t Table) Equal(o Table) bool {
	sameClaim := func(a, b Claim) bool {
		return a.Service == b.Service && a.Route == b.Route && a.Number == b.Number && slices.Equal(a.Tags, b.Tags)
	}
	sameState := t.Known == o.Known && t.Lost == o.Lost && slices.Equal(t.Services, o.Services)
	sameBackends := t.Next == o.Next && slices.Equal(t.Backends, o.Backends)
	return sameState && sameBackends && maps.Equal(t.Owners, o.Owners) && slices.EqualFunc(t.Claims, o.Claims, sameClaim)
}

// Retires reports whether a route of an earlier table has no entry any more.
func (t Table) Retires(earlier Table) bool {
	for route := range earlier.Owners {
		if _, ok := t.Owners[route]; !ok {
			return true
		}
	}
	return false
}

// Backend returns the name of a numbered backend. No backend block can have such a name.
func Backend(block string, number int) string { return block + ":" + strconv.Itoa(number) }

// NumberOf is the reverse of Backend. It returns 0 for any other name.
func NumberOf(block, backend string) int {
	digits, ok := strings.CutPrefix(backend, block+":")
	number, err := strconv.ParseUint(digits, 10, 30)
	if !ok || err != nil {
		return 0
	}
	return int(number)
}

// Numbers describes the numbered backends in the files of HAProxy. A field is 0 if there are none.
type Numbers struct {
	Lowest, Highest int
	InUse           int // the highest that has a server, or is in the map
}

// Scan adds the numbers in a generated file and its map. block is the name of the backend block.
func (n *Numbers) Scan(block, backends, routeMap string) {
	current := 0
	for line := range strings.Lines(backends) {
		if name, ok := strings.CutPrefix(line, "backend "); ok {
			current = NumberOf(block, strings.TrimSpace(name))
			n.Highest = max(n.Highest, current)
			if current > 0 && (n.Lowest == 0 || current < n.Lowest) {
				n.Lowest = current
			}
		} else if strings.HasPrefix(strings.TrimSpace(line), "server ") {
			n.InUse = max(n.InUse, current)
		}
	}

	for line := range strings.Lines(routeMap) {
		if words := strings.Fields(line); len(words) == 2 {
			n.InUse = max(n.InUse, NumberOf(block, words[1]))
		}
	}
	n.Highest = max(n.Highest, n.InUse)
}

// Resume returns the table with which to continue, given a saved one, or the zero value. If the
// files use a number that the table has not given out, the table was lost, or is from a backup.
func (t Table) Resume(files Numbers) Table {
	next := Table{Known: t.Known, Services: t.Services}
	switch {
	case files.InUse >= max(t.Next, 1):
		next.Lost = true
		next.Next = files.Highest + 1
	case len(t.Backends) > 0:
		return t
	default: // no request can reach these backends, as after init
		next.Next = max(files.Lowest, 1)
	}
	return next.withNewSpares()
}

// withNewSpares returns the table without retired backends, and with Spare unused ones.
func (t Table) withNewSpares() Table {
	t.Backends = nil
	for _, c := range t.Claims {
		t.Backends = append(t.Backends, c.Number)
	}
	for n := range Spare {
		t.Backends = append(t.Backends, t.Next+n)
	}
	slices.Sort(t.Backends)
	return t
}
