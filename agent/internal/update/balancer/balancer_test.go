package balancer

import (
	"context"
	"fmt"
	"strings"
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
	questions, detach, err := r.lb.Attach(api.BalancerRequest{Name: "edge", Services: []string{"www"}})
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

func TestConfirm(t *testing.T) {
	goneFor := func(d time.Duration) func(*rig, *Change) {
		return func(r *rig, _ *Change) {
			r.detach()
			time.Sleep(d)
		}
	}
	for name, c := range map[string]struct {
		fault func(*rig, *Change)
		limit time.Duration
		want  string
	}{
		"confirmed":       {func(*rig, *Change) {}, 1100 * time.Millisecond, "1 [] <nil>"},
		"busy":            {func(*rig, *Change) {}, 500 * time.Millisecond, "0 [] lb: 3 sessions"},
		"another service": {func(_ *rig, c *Change) { c.Service = "db" }, 0, "0 [] <nil>"},
		"killed":          {goneFor(0), time.Minute, "0 [] lb: gossip-lbsync (edge) has not been connected"},
		"gone for long":   {goneFor(blockTime), time.Second, "0 [load balancer on lb: gossip-lbsync (edge) has not been connected to its agent for 10m0s] <nil>"},
		"forgotten":       {goneFor(forgetTime), time.Second, "0 [] <nil>"},
		"killed, forced":  {func(r *rig, c *Change) { r.detach(); c.SkipGone = true }, time.Second, "0s] <nil>"},
		"silent agent":    {func(r *rig, _ *Change) { r.callErr = peer.ErrNoAnswer }, time.Minute, "0 [] lb: cannot ask its agent"},
		"isolated, forced": {func(r *rig, c *Change) {
			r.view.SetAssessor(synced{isolated: true})
			r.setStatus(view.StatusFailed)
			r.callErr, c.SkipGone = peer.ErrNoAnswer, true
		}, 0, "no answer] <nil>"},
		"earlier release": {func(r *rig, _ *Change) { r.callErr = peer.ErrUnknownKind }, 0, "earlier release] <nil>"},
		"failed member":   {func(r *rig, _ *Change) { r.setStatus(view.StatusFailed) }, 0, "has failed] <nil>"},
		"member has left": {func(r *rig, _ *Change) { r.setStatus(view.StatusLeft) }, 0, "0 [] <nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, change := newRig(t), Change{Service: "www", Instances: []string{"www"}, Waiting: func(string) {}}
				c.fault(r, &change)
				ctx, cancel := context.WithTimeout(t.Context(), c.limit)
				defer cancel()
				result, err := r.web.Confirm(ctx, change)
				if got := fmt.Sprint(result.Confirmed, result.Warnings, err); !strings.Contains(got, c.want) {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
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
