package zone_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

// randomName returns a name of up to three parts. The fragments are few, so that names collide.
func randomName(rng *rand.Rand) string {
	fragments := []string{"a", "a", "a", "b", "b", "B", "a_x2eb", "_x64", "_", "-", "=", ":", " ", "é", strings.Repeat("l", 30)}
	parts := make([]string, 1+rng.IntN(2)*rng.IntN(3))
	for i := range parts {
		for range 1 + rng.IntN(4)/3 {
			parts[i] += fragments[rng.IntN(len(fragments))]
		}
	}
	return strings.Join(parts, ".")
}

// nameModel says which members a name must reach. Names are relative to the zone, and members are
// numbers. A subject is a node, a service, or a service or "tag" with one tag.
type nameModel struct {
	members map[string][]int // by subject

	// The subject of each name in release 0.10.0, in the order of precedence.
	escaped, dottedTags, dottedValues map[string]string

	// The subjects of each name as it was typed.
	typed, typedMemberTags map[string][]string
}

// isPlain reports whether no part of a name needs an escape.
func isPlain(name string) bool {
	return !slices.ContainsFunc(strings.Split(name, "."), func(part string) bool {
		label, ok := zone.Label(part)
		return !ok || label != part
	})
}

// add adds a member to the subject with the name format, whose verbs stand for the names.
func (m *nameModel) add(member int, format string, names ...string) {
	typed := make([]any, len(names))
	escaped := make([]any, len(names))
	hasLabels := true
	for i, name := range names {
		label, ok := zone.Label(name)
		typed[i] = strings.ToLower(name)
		escaped[i] = label
		hasLabels = hasLabels && ok
	}
	subject := fmt.Sprintf("%s %q", format, typed)
	m.members[subject] = append(m.members[subject], member)

	isMemberTag := len(names) == 3 || strings.HasSuffix(format, ".tag")
	subjects, dotted := m.typed, m.dottedTags
	if isMemberTag {
		subjects, dotted = m.typedMemberTags, m.dottedValues
	}
	name := fmt.Sprintf(format, typed...)
	subjects[name] = append(subjects[name], subject)
	if !hasLabels {
		return
	}

	name = fmt.Sprintf(format, escaped...)
	m.escaped[name] = subject
	for repeats := 1; len(names) == 3 && repeats < 4; repeats++ { // a name may repeat the tag of a member
		m.escaped[strings.Repeat(fmt.Sprintf("%s.%s.", escaped[0], escaped[1]), repeats)+name] = subject
	}

	if first := strings.ToLower(names[0]); isPlain(first) {
		escaped[0] = first
		switch {
		case format == "%s.node":
			m.escaped[fmt.Sprintf(format, escaped...)] = subject
		case len(names) > 1 && format[0] != '_':
			dotted[fmt.Sprintf(format, escaped...)] = subject
		}
	}
}

// subjects returns the subjects of which a name must reach one. A name of release 0.10.0 has only one.
func (m *nameModel) subjects(name, origin string) []string {
	if origin == "gossip" {
		if subject := cmp.Or(m.escaped[name], m.dottedTags[name], m.dottedValues[name]); subject != "" {
			return []string{subject}
		}
		return slices.Concat(m.typed[name], m.typedMemberTags[name])
	}

	// In Consul's zone, the labels before "node" or before the service are one name with dots.
	labels := strings.Split(name, ".")
	fixed := len(labels) - 2
	switch labels[len(labels)-1] {
	case "tag":
		return nil
	case "node":
		fixed++
	}
	joined := strings.TrimPrefix(strings.Join(labels[:fixed], "_x2e")+"."+strings.Join(labels[fixed:], "."), ".")
	if subject := m.escaped[joined]; subject != "" {
		return []string{subject}
	}
	return m.typed[name]
}

// reached returns the members in the answer for a name, in order.
func reached(t *testing.T, z *zone.Zone, name string) (members []int) {
	t.Helper()
	if set := lookup(t, z, name, zone.TypeSRV).Answer; set != nil {
		for _, rr := range set.SRV {
			members = append(members, int(rr.Port))
		}
	} else if set := lookup(t, z, name, zone.TypeA).Answer; set != nil {
		for _, addr := range set.Addrs {
			members = append(members, int(addr.As4()[3]))
		}
	}
	slices.Sort(members)
	return members
}

// randomCluster returns members with random names, services and tags. The number of each is its port,
// and the end of its address.
func randomCluster(rng *rand.Rand) ([]*zone.Member, *nameModel) {
	model := &nameModel{
		members:         map[string][]int{},
		escaped:         map[string]string{},
		dottedTags:      map[string]string{},
		dottedValues:    map[string]string{},
		typed:           map[string][]string{},
		typedMemberTags: map[string][]string{},
	}
	var members []*zone.Member
	for len(members) < 30 {
		node := randomName(rng)
		if slices.ContainsFunc(members, func(m *zone.Member) bool { return strings.EqualFold(m.Name, node) }) {
			continue
		}

		n := len(members) + 1
		service, tag, key, value := randomName(rng), randomName(rng), randomName(rng), randomName(rng)
		m := live(node, fmt.Sprint("10.0.0.", n), zone.Service{Name: service, Port: uint16(n), Tags: []string{tag}})
		m.Tags = map[string]string{key: value}
		members = append(members, m)

		model.add(n, "%s.node", node)
		model.add(n, "%s.service", service)
		model.add(n, "_%s._tcp.service", service)
		model.add(n, "%s.%s.service", tag, service)
		model.add(n, "_%s._%s.service", service, tag)
		model.add(n, "%s.%s.%s.service", value, key, service)
		model.add(n, "%s.%s.tag", value, key)
	}
	return members, model
}

// Each node, service and tag resolves as it was typed, in both zones, if DNS can carry that name. If a
// name has several meanings, it keeps the one that it had in release 0.10.0.
func TestRandomNamesResolveAsTyped(t *testing.T) {
	t.Parallel()
	ambiguous := 0
	for seed := range uint64(40) {
		members, model := randomCluster(rand.New(rand.NewPCG(seed, 0)))
		half := configured(t, zone.Config{Alt: []string{"consul"}}, members[:len(members)/2]...)
		z := half.Update(adds(members...))
		checkOrder(t, z)
		checkDiff(t, half, z)

		names := slices.Concat(
			slices.Collect(maps.Keys(model.escaped)),
			slices.Collect(maps.Keys(model.dottedTags)),
			slices.Collect(maps.Keys(model.dottedValues)),
			slices.Collect(maps.Keys(model.typed)),
			slices.Collect(maps.Keys(model.typedMemberTags)),
		)
		for _, name := range names {
			if old := model.escaped[name]; old != "" && slices.ContainsFunc(model.typed[name], func(s string) bool { return s != old }) {
				ambiguous++
			}

			for _, origin := range []string{"gossip", "consul"} {
				subjects := model.subjects(name, origin)
				if len(subjects) == 0 || wireName(name+"."+origin) == nil {
					continue
				}
				got := reached(t, z, name+"."+origin)
				if !slices.ContainsFunc(subjects, func(s string) bool { return slices.Equal(got, model.members[s]) }) {
					t.Errorf("seed %d: %q reaches the members %v, want those of %s", seed, name+"."+origin, got, subjects)
				}
			}
		}
	}
	if ambiguous == 0 {
		t.Error("no name had two meanings")
	}
}
