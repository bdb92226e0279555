package balancer

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
)

// store is not replicated: tests copy entries.
type store struct{ *kv.Store }

func (store) Follow(string, func([]*kv.Entry, bool)) func() { return nil }
func (s store) Bury(prefix string)                          { s.Store.Bury(time.Now(), prefix) }

func (s store) WriteReserved(writes ...kv.Write) error {
	_, err := s.Store.WriteReserved(time.Now(), writes...)
	return err
}

func (s store) Receive(message []byte) {
	if e, _, err := kv.DecodeMessage(message); err == nil {
		s.Merge(time.Now(), e)
	}
}

type synced struct{ isolated bool }

func (s synced) Assess([]*view.Member) (a view.Assessment) {
	a.Confidence.Synced, a.Confidence.Isolated = true, s.isolated
	return a
}

// rig is an agent web with an instance, and an agent lb that has missed the push of that instance.
type rig struct {
	web, lb *Balancers
	view    *view.Store
	callErr error
	detach  func()
	reads   uint64 // of the counters
}

func (r *rig) setStatus(s view.Status) {
	r.view.Publish([]*view.Member{{Name: "lb", Status: s}, {Name: "web", Status: view.StatusAlive}})
}

// newRig attaches a load balancer that confirms a second after its first question.
func newRig(t *testing.T) *rig {
	time.Sleep(time.Until(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)))
	r := &rig{view: view.NewStore("web")}
	r.view.SetAssessor(synced{})
	r.setStatus(view.StatusAlive)
	agent := func(name string) (*Balancers, store) {
		s := store{kv.New(kv.Config{Writer: name, Limit: 1 << 20, TombstoneTTL: time.Hour})}
		return New(Config{Self: name, Store: s, View: r.view, Instance: func(_, id string) *kv.Entry { return s.Get("_" + id) },
			Call: func(_ context.Context, _ string, _ uint8, body []byte, _ peer.Options) (peer.Reply, error) {
				if r.callErr != nil {
					return peer.Reply{}, r.callErr
				}
				answer, err := r.lb.Answer(name, body, 0)
				return peer.Reply{Body: answer}, err
			}}), s
	}
	var webStore, lbStore store
	r.web, webStore = agent("web")
	r.lb, lbStore = agent("lb")
	questions, detach, err := r.lb.Attach(api.BalancerRequest{Name: "edge", Services: []string{"www"}, Counts: true})
	if err != nil || webStore.WriteReserved(kv.Write{Key: "_www", Value: []byte("{}")}) != nil {
		t.Fatal(err)
	}
	r.detach = detach
	webStore.Merge(time.Now(), lbStore.Get(key("lb", "edge")))
	go func() {
		var first time.Time
		for {
			select {
			case q := <-questions:
				if q.Count {
					r.reads++
					_ = r.lb.Record(api.BalancerAnswer{Name: "edge", ID: q.ID, Done: true,
						Responses: api.ListOf(api.BalancerResponses{Node: "web", Total: 10 * r.reads, Errors: r.reads, Tracked: true, Sent: 15 * r.reads, Waiting: 1})})
					continue
				}
				if first.IsZero() {
					first = time.Now()
				}
				a := api.BalancerAnswer{Name: "edge", ID: q.ID, Done: time.Since(first) >= time.Second}
				if !a.Done {
					a.Text = "3 sessions"
				}
				_ = r.lb.Record(a)
			case <-t.Context().Done():
				return
			}
		}
	}()
	return r
}

// leave lets the agent lb leave, and copies its entry.
func (r *rig) leave() {
	_ = r.lb.Leaving()
	r.publish()
	r.setStatus(view.StatusLeft)
}

// publish copies the entry of the agent lb.
func (r *rig) publish() {
	r.web.cfg.Store.(store).Merge(time.Now(), r.lb.cfg.Store.Get(key("lb", "edge")))
}

func TestLimitsOfAttach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		attach := func(name string) bool {
			_, _, err := r.lb.Attach(api.BalancerRequest{Name: name})
			return err == nil
		}
		if attach("edge") || attach("") || attach("a\nb") {
			t.Error("a name in use or an invalid one was accepted")
		}
		n := 1
		for n <= maxBalancers && attach(fmt.Sprint(n)) {
			n++
		}
		if r.detach(); n != maxBalancers || !attach("edge") {
			t.Errorf("%d were accepted, or a known one cannot return", n)
		}
	})
}
