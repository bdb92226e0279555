package route

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

const (
	// MaxClaims limits the backends of routes.
	MaxClaims = 1000
	// announceRoom is the share of routes in the announcement, which the agent limits to 64 KiB.
	announceRoom = 48 << 10
)

// Rules say what to look for.
type Rules struct {
	All *All // nil without service "*"

	Domains []string         // none without routes
	Routed  service.Selector // instances whose route tags count
	// ExactCase has the services whose spellings are separate owners, by their names in lower case.
	ExactCase map[string]bool
}

// All selects the services of service "*".
type All struct {
	Match    service.Selector
	Portless bool // the block gives a port to instances without one
}

// Any reports whether there is anything to look for.
func (r Rules) Any() bool { return r.All != nil || len(r.Domains) > 0 }

// Kind is the kind of a Finding.
type Kind int

// Kinds.
const (
	Free       Kind = iota // one service claims a route that has no entry
	Conflict               // several services do
	Taken                  // a service claims the route of another
	OverLimit              // a claim gets no backend
	RefusedTag             // Text is a tag of the service
	RefusedKey             // Text is the key of an entry that spells Route in another way
	Skipped                // the name of a service cannot be used
	Idle                   // an owner keeps its backend, although no member has its claim
)

// Finding is something that needs a write, or the attention of an operator.
type Finding struct {
	Kind     Kind
	Route    string
	Services []string // sorted
	Text     string   // not validated
	Reason   string   // a clause
	// Since is for Free: the claim has existed since then, or longer. It is zero if that is unknown.
	Since time.Time
}

// pair identifies a claim.
type pair struct{ service, route string }

func (p pair) compare(o pair) int {
	return cmp.Or(strings.Compare(p.route, o.route), strings.Compare(p.service, o.service))
}

// claimants are the instances that have a claim.
type claimants struct {
	count int
	live  bool      // one of them is on a live member
	since time.Time // the earliest service.Instance.Since of these live ones
	tags  []string  // their spellings of the route
}

// survey is what the members have registered.
type survey struct {
	matching  map[string]bool // services for Rules.All
	instances map[string]int  // by service
	claims    map[pair]claimants
	spellings spellings
	findings  []Finding
}

// Find returns the table that follows t. entries are those below Prefix. With Rules.Domains, t must
// be the result of Resume or Find.
func (t Table) Find(r Rules, members []api.Member, entries []api.Entry) (Table, []Finding) {
	s := survey{matching: map[string]bool{}, instances: map[string]int{}, claims: map[pair]claimants{}}
	s.spellings = spellings{exact: r.ExactCase, first: map[string]string{}}
	earlier := s.spellings.ofClaims(t)
	var owners map[string]string
	if len(r.Domains) > 0 {
		owners = s.readOwners(r, entries)
	}
	for i := range members {
		s.addMember(r, &members[i])
	}

	next := Table{Known: true, Services: slices.Sorted(maps.Keys(s.matching))}
	if len(r.Domains) > 0 {
		next.Owners = owners
		next.Backends = t.Backends
		next.Next = t.Next
		s.assignBackends(earlier, &next)
		s.judgeClaims(next)
		if next.Next-1 > slices.Max(next.Backends) {
			next = next.withNewSpares() // the only change that needs a reload
		}
	}

	slices.SortFunc(s.findings, compareFindings)
	return next, slices.CompactFunc(s.findings, func(a, b Finding) bool { return compareFindings(a, b) == 0 })
}

func compareFindings(a, b Finding) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), strings.Compare(a.Route, b.Route),
		slices.Compare(a.Services, b.Services), strings.Compare(a.Text, b.Text))
}

// addMember adds the instances of a member. Those of a failed member count, so that the guards decide
// about their servers.
func (s *survey) addMember(r Rules, m *api.Member) {
	if m.Site != "" || m.Status == api.StatusLeft {
		return
	}
	instances, _ := service.Instances(m.Tags, m.Registered) // the agent reports invalid tags
	for _, i := range instances {
		if r.All != nil && (i.Port != 0 || r.All.Portless) && r.All.Match.Matches(m.Node(), i) {
			s.addService(i.Name)
		}
		if len(r.Domains) == 0 {
			continue
		}
		name := s.spellings.of(i.Name)
		s.instances[name]++
		if r.Routed.Matches(m.Node(), i) {
			s.addClaims(name, Tags(i.Tags, r.Domains), m.Status == api.StatusAlive, i.Since)
		}
	}
}

const nameRule = "the name of the service must have up to 63 letters, digits and _.-, and begin with a letter or digit"

func (s *survey) addService(name string) {
	if s.matching[name] || namePattern.MatchString(name) {
		s.matching[name] = true
	} else {
		s.findings = append(s.findings, Finding{Kind: Skipped, Services: []string{name}, Reason: nameRule})
	}
}

// addClaims adds the route tags of one instance.
func (s *survey) addClaims(name string, tags []Tag, live bool, since time.Time) {
	seen := map[string]bool{} // routes
	for _, tag := range tags {
		if !namePattern.MatchString(name) {
			tag.Refusal = nameRule
		}
		if tag.Refusal != "" {
			if live {
				refusal := Finding{Kind: RefusedTag, Services: []string{name}, Text: tag.Text, Reason: tag.Refusal}
				s.findings = append(s.findings, refusal)
			}
			continue
		}
		if seen[tag.Route] {
			continue
		}
		seen[tag.Route] = true

		key := pair{name, tag.Route}
		c := s.claims[key]
		c.count++
		if live && (!c.live || since.Before(c.since)) {
			c.since = since
		}
		c.live = c.live || live
		if !slices.Contains(c.tags, tag.Text) {
			c.tags = append(c.tags, tag.Text)
		}
		s.claims[key] = c
	}
}

// readOwners returns the owners by route. It ignores entries for other domains, which may be meant
// for another load balancer.
func (s *survey) readOwners(r Rules, entries []api.Entry) map[string]string {
	owners := map[string]string{}
	for _, e := range entries {
		spelled := strings.TrimPrefix(e.Key, Prefix)
		route, err := Parse(spelled, r.Domains)
		if err != nil {
			continue
		}
		if route != spelled {
			s.findings = append(s.findings, Finding{Kind: RefusedKey, Route: route, Text: e.Key})
			continue
		}

		owner := strings.TrimSpace(string(e.Value))
		if !namePattern.MatchString(owner) {
			owner = ""
		}
		owners[route] = s.spellings.of(owner)
	}
	return owners
}

// assignBackends sets the claims of next, whose owners must be set. Earlier claims keep their
// backends, so that a flood of new ones takes no route away.
func (s *survey) assignBackends(earlier []Claim, next *Table) {
	room := room{left: announceRoom, services: map[string]bool{}}
	assigned := map[pair]bool{}
	var idle []Claim // of owners without instances
	for _, c := range earlier {
		key := pair{c.Service, c.Route}
		c.Tags = nil
		if _, claimed := s.claims[key]; claimed {
			room.take(c)
			assigned[key] = true
			next.Claims = append(next.Claims, c)
		} else if next.Owners[c.Route] == c.Service {
			idle = append(idle, c)
		}
	}
	for i, c := range next.Claims {
		c.Tags = s.partTags(pair{c.Service, c.Route})
		if room.take(c) {
			next.Claims[i] = c
		} else {
			s.overLimit(c, "updates do not take turns within it, because the announcement to the agent is full")
		}
	}

	// Add the new claims, first those of owners.
	var ofOwners, others []pair
	for _, key := range slices.SortedFunc(maps.Keys(s.claims), pair.compare) {
		switch {
		case assigned[key]:
			// It has its backend.
		case next.Owners[key.route] == key.service:
			ofOwners = append(ofOwners, key)
		default:
			others = append(others, key)
		}
	}
	for _, key := range slices.Concat(ofOwners, others) {
		c := Claim{Service: key.service, Route: key.route, Number: next.Next, Tags: s.partTags(key)}
		switch {
		case len(next.Claims) >= MaxClaims:
			s.overLimit(c, "it gets no backend, because there are 1000 claims")
		case !room.take(c):
			s.overLimit(c, "it gets no backend, because the announcement to the agent is full")
		default:
			next.Claims = append(next.Claims, c)
			next.Next++
		}
	}

	s.keepIdle(idle, &room, next)
	slices.SortFunc(next.Claims, func(a, b Claim) int {
		return pair{a.Service, a.Route}.compare(pair{b.Service, b.Route})
	})
}

// keepIdle lets owners without instances keep their backends, which their last requests and the guards
// need. But such owners pile up if each branch gets a route, so the oldest ones yield to all other
// claims. Their routes still answer 503, through the empty backend.
func (s *survey) keepIdle(idle []Claim, room *room, next *Table) {
	slices.SortFunc(idle, func(a, b Claim) int { return cmp.Compare(b.Number, a.Number) })
	for _, c := range idle {
		if len(next.Claims) < MaxClaims && room.take(c) {
			next.Claims = append(next.Claims, c)
			s.findings = append(s.findings, Finding{Kind: Idle, Route: c.Route, Services: []string{c.Service}})
		}
	}
}

// partTags returns Claim.Tags.
func (s *survey) partTags(key pair) []string {
	c := s.claims[key]
	if c.count == s.instances[key.service] {
		return nil
	}
	return slices.Sorted(slices.Values(c.tags))
}

func (s *survey) overLimit(c Claim, reason string) {
	s.findings = append(s.findings, Finding{Kind: OverLimit, Route: c.Route, Services: []string{c.Service}, Reason: reason})
}

// room is what remains of the announcement, in bytes of JSON.
type room struct {
	left     int
	services map[string]bool // that it has
}

// take reserves the room for a claim, and reports whether it has fitted.
func (r *room) take(c Claim) bool {
	size := 0
	if !r.services[c.Service] {
		size = len(c.Service) + len(`"",`)
	}
	for _, tag := range c.Tags {
		size += len(c.Service) + len(tag) + len(`{"service":"","tags":[""]},`)
	}
	if size > r.left {
		return false
	}
	r.left -= size
	r.services[c.Service] = true
	return true
}

// judgeClaims adds the findings about claims that are not those of an owner. Only live members
// count, or the tags of a dead host would bring a deleted entry back.
func (s *survey) judgeClaims(next Table) {
	live := map[string][]string{} // services by route
	for key, c := range s.claims {
		if c.live {
			live[key.route] = append(live[key.route], key.service)
		}
	}

	for _, c := range next.Claims {
		if !s.claims[pair{c.Service, c.Route}].live {
			continue
		}
		f := Finding{Route: c.Route, Services: []string{c.Service}}
		owner, hasEntry := next.Owners[c.Route]
		switch {
		case owner == c.Service:
			continue
		case hasEntry:
			f.Kind = Taken
		case len(live[c.Route]) == 1:
			f.Kind = Free
			f.Since = s.claims[pair{c.Service, c.Route}].since
		default:
			f.Kind = Conflict
			f.Services = slices.Sorted(slices.Values(live[c.Route]))
		}
		s.findings = append(s.findings, f)
	}
}
