package view_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

func numbered(n int) (members []*view.Member) {
	for i := range n {
		members = append(members, &view.Member{Name: fmt.Sprintf("m%05d", i)})
	}
	return members
}

// withPort registers one instance, or none for port 0.
func withPort(m *view.Member, port uint16) map[string][]service.Instance {
	if port == 0 {
		return map[string][]service.Instance{m.Name: nil}
	}
	return map[string][]service.Instance{m.Name: {{ID: "web", Name: "web", Port: port}}}
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// However seldom it is read, the view has all changes, and earlier snapshots stay as they were. The
// roster always knows who has services.
func TestSeldomReaders(t *testing.T) {
	t.Parallel()
	const n = 8
	for seed, rarity := range []int{1, 3, 50, 2000} {
		random := rand.New(rand.NewPCG(uint64(seed), 1))
		st, members := view.NewStore("a"), numbered(n)
		st.SetExternal(map[string]*view.Member{"x": view.Deregistered("x")})
		last := st.Publish(members)
		var ports, lastPorts [n]uint16
		read := func(list []*view.Member) (ports [n]uint16) {
			for i, m := range list[:n] {
				if len(m.Registered) > 0 {
					ports[i] = m.Registered[0].Port
				}
			}
			return ports
		}
		_, newer := st.Watch()
		for step := range 5000 {
			roster, rosterChanged := st.WatchRoster()
			if i := random.IntN(n); random.IntN(10*rarity) == 0 {
				st.Publish(members)
			} else {
				if ports[i] = uint16(step + 1); random.IntN(10*rarity) == 0 {
					ports[i] = 0
				}
				st.Register(withPort(members[i], ports[i]))
			}
			if !closed(newer) || closed(rosterChanged) != (st.Roster() != roster) {
				t.Fatalf("seed %d, step %d: a reader is not woken", seed, step)
			}
			for i, port := range read(st.Roster().Members) {
				if (port == 0) != (ports[i] == 0) {
					t.Fatalf("seed %d, step %d: the roster has port %d, the member %d", seed, step, port, ports[i])
				}
			}
			if random.IntN(rarity) > 0 {
				continue
			}
			var snap *view.Snapshot
			snap, newer = st.Watch()
			if snap.Rev != uint64(step+2) || snap != st.Load() || len(snap.Nodes()) != n+1 ||
				read(snap.Members) != ports || read(snap.Nodes()) != ports || read(last.Members) != lastPorts {
				t.Fatalf("seed %d, step %d: revision %d has %v, want %v", seed, step, snap.Rev, read(snap.Members), ports)
			}
			last, lastPorts = snap, ports
		}
	}
}

func TestUnreadChangesDoNotCopyTheMembers(t *testing.T) { //nolint:paralleltest // counts allocations
	const changes = 2000
	st, members := view.NewStore("a"), numbered(10_000)
	st.Publish(members)
	st.Register(withPort(members[0], 1))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i := range uint16(changes) {
		st.Register(withPort(members[0], 2+i))
		st.Reassess()
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / changes; each > uint64(len(members)) {
		t.Errorf("a change allocates %d bytes", each)
	}
}

// The assessor decides by the roster which instances of a failed member are held.
func TestRosterHasTheInstancesOfFailedMembers(t *testing.T) {
	t.Parallel()
	st, failed := view.NewStore("a"), &view.Member{Name: "b", Status: view.StatusFailed}
	st.Publish([]*view.Member{failed})
	st.Register(withPort(failed, 1))
	st.Register(withPort(failed, 2))
	if got := st.Roster().Members[0].Registered; got[0].Port != 2 {
		t.Errorf("got %+v", got)
	}
}
