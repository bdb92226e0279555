package catalog

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// member is a catalog with a store whose entries the test carries to others.
type member struct {
	*kv.Store
	*Catalog
}

func (m *member) Resend(*kv.Entry)   {}
func (m *member) Bury(prefix string) { m.Store.Bury(time.Now(), prefix) }

func (m *member) WriteReserved(writes ...kv.Write) error {
	_, err := m.Store.WriteReserved(time.Now(), writes...)
	return err
}

func (m *member) Follow(prefix string, apply func([]*kv.Entry, bool)) func() {
	w := m.Watch(prefix)
	return func() { apply(w.Poll()) }
}

func (m *member) Assess([]*view.Member) view.Assessment {
	return view.Assessment{Confidence: view.Confidence{Confidence: api.Confidence{Synced: true}}}
}

// newMember returns a member that sees one member alive for each letter.
func newMember(name, sees string) *member {
	m := &member{Store: kv.New(kv.Config{Writer: name, TombstoneTTL: time.Hour})}
	m.Catalog = New(Config{Self: name, Store: m, View: view.NewStore(name), OrphanTimeout: time.Hour, Log: hclog.NewNullLogger()})
	var members []*view.Member
	for _, r := range sees {
		members = append(members, &view.Member{Name: string(r), Status: view.StatusAlive, DelegateMax: view.GossipVersion})
	}
	m.cfg.View.SetAssessor(m)
	m.cfg.View.Publish(members)
	return m
}

func (m *member) pull(from *member) {
	entries, _ := from.Watch("").Poll()
	m.Merge(time.Now(), entries...)
	m.catchUp()
}

func (m *member) count(node string) int {
	owner, _ := m.cfg.View.Load().Member(node)
	return len(owner.Registered)
}

func web(n, size int) (list []service.Instance) {
	for i := range n {
		list = append(list, service.Instance{ID: fmt.Sprint("web", i), Name: "web", Status: service.Passing, Output: strings.Repeat("x", size)})
	}
	return list
}

func TestBurial(t *testing.T) {
	t.Parallel()
	for owner, want := range map[string][2]int{"objects": {1, 1}, "confirms": {0, 0}, "is silent": {1, 0}} {
		a, b, c := newMember("a", "ab"), newMember("b", "ab"), newMember("c", "cd")
		a.Publish(web(1, 0), nil)
		b.pull(a)
		c.pull(a)
		for _, after := range []time.Duration{0, time.Hour - 1, time.Hour + time.Second} {
			c.Sweep(time.Unix(1, 0).Add(after))
			if got := c.Get(serviceKey("a", "web0")).Buried(); got != (after > time.Hour) {
				t.Errorf("after %v, the entry of an unknown member is buried: %t", after, got)
			}
		}
		if b.pull(c); b.count("a") != 1 {
			t.Error("a burial removed the instance of a live member")
		}
		if owner == "confirms" {
			a = newMember("a", "ab")
			a.Publish(nil, nil)
		}
		if owner != "is silent" {
			a.pull(b)
			b.pull(a)
		}
		soon := b.count("a")
		b.Sweep(time.Now().Add(time.Minute))
		if got := [2]int{soon, b.count("a")}; got != want {
			t.Errorf("the owner %s: %v instances at once and later, want %v", owner, got, want)
		}
	}
}

func TestAdmit(t *testing.T) {
	t.Parallel()
	a := newMember("a", "a")
	for _, tt := range []struct {
		n, size int
		ok      bool
	}{{100, 25_000, true}, {400, 25_000, false}, {1, kv.MaxValue - 1000, false}} {
		if err := a.Admit(web(tt.n, tt.size), nil); (err == nil) != tt.ok {
			t.Errorf("%d instances of %d bytes: %v", tt.n, tt.size, err)
		}
	}
	full := newMember("a", "a")
	full.Publish(web(330, 25_000), nil)
	more := web(340, 25_000)[330:]
	if full.Admit(more, nil) == nil {
		t.Error("the published instances do not count")
	}
	if err := full.Admit(more, strings.Fields("web0 web1 web2 web3 web4 web5 web6 web7 web8 web9")); err != nil {
		t.Errorf("the removed instances still count: %v", err)
	}
	if a.Publish(append(web(1, kv.MaxValue), web(2, 0)[1]), nil); a.count("a") != 1 {
		t.Error("an instance that is too large holds back another one")
	}
}

// A member that was forgotten returns with a service in its tags. It may still be in maintenance.
func TestBuriedNodeGetsNoTrafficUntilItAnswers(t *testing.T) {
	t.Parallel()
	maintenance := []service.Instance{{Name: "node", Status: service.Maintenance}}
	for owner, want := range map[string][2]bool{"objects": {false, false}, "confirms": {true, true}, "is silent": {false, true}} {
		a, b := newMember("a", "ab"), newMember("b", "bc")
		a.Publish(maintenance, nil)
		b.pull(a)
		b.Forget("a")
		b.Sweep(time.Now())
		b.catchUp()
		b.Sweep(time.Now().Add(time.Minute))
		b.cfg.View.Publish([]*view.Member{
			{Name: "a", Status: view.StatusAlive, DelegateMax: view.GossipVersion, Tags: map[string]string{"svc:web": "80"}},
		})
		traffic := func() bool {
			m, _ := b.cfg.View.Load().Member("a")
			instances, _ := m.Instances()
			return instances[0].Available()
		}
		if traffic() {
			t.Errorf("the owner %s: it gets traffic before that", owner)
		}
		if owner == "confirms" {
			a = newMember("a", "ab")
			a.Publish(nil, nil)
		}
		if owner != "is silent" {
			a.pull(b)
			b.pull(a)
		}
		soon := traffic()
		b.Sweep(time.Now().Add(2 * time.Minute))
		b.Sweep(time.Now().Add(3 * time.Minute))
		if got := [2]bool{soon, traffic()}; got != want {
			t.Errorf("the owner %s: traffic at once and later is %v, want %v", owner, got, want)
		}
	}
}
