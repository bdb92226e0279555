package containers

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest"
)

// variants are settings of a container, each with its instances on a new host. They differ in ways that an
// earlier registration could carry over.
var variants = []struct{ settings, want string }{
	{"NAME=shop", "80 shop [] passing"},
	{"NAME=shop TAGS=route=a", "80 shop [route=a] passing"},
	{"NAME=shop TAGS=route=a 53/udp", "80 shop [route=a] passing"},
	{"NAME=shop 90/tcp", "80 shop-80 [] passing, 90 shop-90 [] passing"},
	{"NAME=shop 90/tcp 90_IGNORE=1", "80 shop [] passing"},
	{"NAME=shop 90/tcp 90_NAME=admin", "80 shop [] passing, 90 admin [] passing"},
	{"NAME=shop 90/tcp TAGS=route=a", "80 shop-80 [] critical, 90 shop-90 [] critical"},
	{"NAME=shop 90/tcp 80_TAGS=route=a", "80 shop-80 [route=a] passing, 90 shop-90 [] passing"},
	{"NAME=shop 80-90_IGNORE=1", "80 shop [] critical"},
	{"TAGS=route=a", ""},
}

// instancesOf describes the instances of a container in the form of variants.
func (h *host) instancesOf(name string) string {
	var list []string
	for _, s := range h.services() {
		if port, found := strings.CutPrefix(s.ID, "docker:"+name+":"); found {
			list = append(list, fmt.Sprint(port, " ", s.Name, " ", s.Tags, " ", s.Status))
		}
	}
	return strings.Join(list, ", ")
}

func (h *host) awaitInstances(name, want string) {
	h.t.Helper()
	got := func() string { return h.instancesOf(name) }
	agenttest.Poll(h.t, name+": "+want, func() bool { return got() == want }, got)
}

// After any history, the instances of running containers depend only on their labels.
func TestEqualLabelsGiveEqualInstances(t *testing.T) {
	t.Parallel()
	seeds := uint64(30)
	if testing.Short() {
		t.Attr("short", "shortened")
		seeds = 4
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			h := newHost(t, func(h *host) { h.timing.list = 200 * time.Millisecond })
			random := rand.New(rand.NewPCG(seed, 0))
			slots := []slot{{name: "a"}, {name: "b"}, {name: "c"}, {name: "d"}}
			for range 60 {
				slots[random.IntN(len(slots))].change(h, random)
				h.disturb(random)
			}

			for _, s := range slots {
				if s.container != nil && s.container.process == nil {
					h.start(s.container)
				}
			}
			for _, s := range slots {
				h.awaitInstances(s.name, s.want)
			}
		})
	}
}

// slot is a name that containers have in turn.
type slot struct {
	name      string
	container *fakeContainer // may be nil
	want      string
}

// change does one thing that a user or a crash can do.
func (s *slot) change(h *host, random *rand.Rand) {
	next := variants[random.IntN(len(variants))]
	action := random.IntN(6)
	switch {
	case s.container == nil:
		s.container = h.run(s.name, strings.Fields(next.settings)...)
		s.want = next.want
	case action < 3:
		s.container = h.recreate(s.container, func() { h.disturb(random) }, strings.Fields(next.settings)...)
		s.want = next.want
	case action == 3:
		h.remove(s.container)
		*s = slot{name: s.name}
	case s.container.process == nil:
		h.start(s.container)
	case action == 4:
		h.stop(s.container)
	default:
		h.exit(s.container, 1)
	}
}

// disturb changes what the watcher sees, and when.
func (h *host) disturb(random *rand.Rand) {
	switch random.IntN(10) {
	case 0:
		h.stopWatcher()
		h.startWatcher()
	case 1:
		h.locked(func() { h.dropEvents = !h.dropEvents })
	case 2, 3, 4:
		h.awaitRequests("events", 2)
	}
}
