package dnsbridge

import (
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/dnsserver/dnsclient"
)

// A change of the own tag also concerns the members that have not changed.
func TestAnswersFollowTheTagsOfZones(t *testing.T) {
	t.Parallel()
	web := func(name, addr string, status view.Status, tag string) *view.Member {
		m := member(name, addr, status, tag)
		m.Registered = []service.Instance{{
			ID: "web", Name: "web", Port: 80, Weight: 100, Status: service.Passing,
			Meta: map[string]string{service.MetaPreferZone: "1"},
		}}
		return m
	}
	self := func(tags ...string) *view.Member { return member("self", "10.0.0.9", view.StatusAlive, tags...) }
	a := web("a", "10.0.0.1", view.StatusAlive, "zone=a")
	b := web("b", "10.0.0.2", view.StatusAlive, "zone=b")

	store := view.NewStore("self")
	bridge := newBridge(t, store, nil)
	if err := bridge.Start(); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		name    string
		members []*view.Member
		want    string
	}{
		{"no zone", []*view.Member{a, b, self()}, "10.0.0.1 10.0.0.2"},
		{"the host gets a zone", []*view.Member{a, b, self("zone=a")}, "10.0.0.1"},
		{"the host of the instance fails", []*view.Member{web("a", "10.0.0.1", view.StatusFailed, "zone=a"), b, self("zone=a")}, "10.0.0.2"},
		{"it returns", []*view.Member{a, b, self("zone=a")}, "10.0.0.1"},
		{"the host moves", []*view.Member{a, b, self("zone=b")}, "10.0.0.2"},
		{"an instance moves", []*view.Member{web("a", "10.0.0.1", view.StatusAlive, "zone=b"), b, self("zone=b")}, "10.0.0.1 10.0.0.2"},
		{"it moves back", []*view.Member{a, b, self("zone=b")}, "10.0.0.2"},
		{"the host loses its zone", []*view.Member{a, b, self()}, "10.0.0.1 10.0.0.2"},
	} {
		store.Publish(step.members)
		bridge.update()
		answer, err := dnsclient.Lookup(t.Context(), bridge.Addr(), "web.service.gossip", "A")
		var got []string
		for _, r := range answer.Records {
			got = append(got, r.Data)
		}
		slices.Sort(got)
		if err != nil || strings.Join(got, " ") != step.want {
			t.Errorf("%s: got %v and %v, want %s", step.name, got, err, step.want)
		}
	}
}
