package update

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/update/balancer"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/gate"
)

// host has a real registry with the service web. Its alias check follows the field status.
type host struct {
	*Updater
	registry *registry.Registry

	mu        sync.Mutex
	status    service.Status
	published []service.Instance // all versions of web
}

func (h *host) set(status service.Status) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.status = status
}

// history returns the states that were published since the last call, without repetitions.
func (h *host) history() string {
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	var states []string
	for _, i := range h.published {
		state, _ := classify(registry.Service{Instance: i})
		if n := len(states); n == 0 || states[n-1] != string(state) {
			states = append(states, string(state))
		}
	}
	h.published = nil
	return strings.Join(states, " ")
}

type synced struct{}

func (synced) Assess([]*view.Member) (a view.Assessment) {
	a.Confidence.Synced = true
	return a
}

// delay returns a time below limit that depends only on the seed, the name and the virtual time.
// With a shared generator, it would depend on the order of goroutines.
func delay(seed int, name string, limit time.Duration) time.Duration {
	source := rand.NewChaCha8(sha256.Sum256(fmt.Appendln(nil, seed, name, time.Now().UnixNano())))
	return time.Duration(rand.New(source).Int64N(int64(limit)))
}

// newHosts returns hosts whose requests take up to 5 ms each way. Their view never shows a drain.
func newHosts(t *testing.T, n, seed int) []*host {
	members, hosts := view.NewStore("h0"), make([]*host, n)
	members.SetAssessor(synced{})
	byName := map[string]*host{}
	var list []*view.Member
	for i := range hosts {
		name, h := fmt.Sprint("h", i), &host{status: service.Passing}
		hosts[i], byName[name] = h, h
		list = append(list, &view.Member{Name: name, Status: view.StatusAlive, DelegateMax: view.GossipVersion})
		log := hclog.NewNullLogger()
		h.registry = registry.New(registry.Config{Log: log, FlapHalfLife: time.Minute, Publish: func(changed []service.Instance, _ []string) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.published = append(h.published, changed...)
		}})
		checks := check.New(check.Config{Log: log, Changed: func(string, check.Result) { h.registry.Refresh() },
			Alias: func(string) service.Status {
				h.mu.Lock()
				defer h.mu.Unlock()
				return h.status
			}})
		t.Cleanup(func() { _ = checks.Stop(context.Background()) })
		h.registry.Start(checks)
		must(t, h.registry.Register(web("web"), false))
		h.Updater = New(Config{Self: name, Registry: h.registry, View: members, Log: log,
			Call: func(_ context.Context, to string, _ uint8, body []byte, _ peer.Options) (peer.Reply, error) {
				time.Sleep(delay(seed, name+to, 5*time.Millisecond))
				defer time.Sleep(delay(seed, to+name, 5*time.Millisecond))
				answer, err := byName[to].Answer(name, body, 0)
				return peer.Reply{Body: answer}, err
			}})
	}
	t.Cleanup(func() { time.Sleep(time.Second) }) // for requests whose answers are not needed
	time.Sleep(2 * time.Second)
	slices.SortFunc(list, func(a, b *view.Member) int { return strings.Compare(a.Name, b.Name) })
	members.Publish(list)
	for name, h := range byName {
		members.Register(map[string][]service.Instance{name: {h.registry.Services()[0].Instance}})
		h.history()
	}
	return hosts
}

func web(id string) definition.Service {
	s := definition.Service{ID: id, Name: "web", Port: 80, Weights: definition.Weights{Passing: 1, Warning: 1},
		Checks: []definition.Check{{ID: id + ":up", Name: "up", ServiceID: id, AliasService: "app"}}}
	s.Complete()
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (h *host) begin(t *testing.T, req Request) *Update {
	t.Helper()
	req.Service = "web"
	u, err := h.Begin(t.Context(), req)
	must(t, err)
	return u
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestUpdate(t *testing.T) {
	for name, c := range map[string]struct {
		run  func(*testing.T, *host)
		want string
	}{
		"a slow start is noticed at once": {func(t *testing.T, h *host) {
			start := time.Now()
			u := h.begin(t, Request{Drain: 3 * time.Second})
			h.set(service.Critical)
			time.AfterFunc(1100*time.Millisecond, func() { h.set(service.Passing) })
			_, err := u.Verify(t.Context())
			must(t, err)
			must(t, u.Finish(t.Context()))
			if took := time.Since(start) - 4100*time.Millisecond; took < 0 || took > 60*time.Millisecond {
				t.Errorf("the update added %v", took)
			}
		}, "draining serving"},
		"a broken service": {func(t *testing.T, h *host) {
			u := h.begin(t, Request{})
			h.set(service.Critical)
			if failure, ok := errors.AsType[*gate.CheckError](u.Finish(within(t, time.Second))); !ok || failure.Check != "up" {
				t.Errorf("got %v", failure)
			}
		}, "draining critical"},
		"a new warning is a failure": {func(t *testing.T, h *host) {
			u := h.begin(t, Request{})
			h.set(service.Warning)
			if err := u.Finish(within(t, time.Second)); err == nil || !strings.Contains(err.Error(), "warning") {
				t.Errorf("got %v", err)
			}
		}, "draining critical warning"},
		"an old result excuses nothing": {func(t *testing.T, h *host) {
			h.set(service.Warning)
			time.Sleep(2 * time.Second)
			h.set(service.Passing)
			if u := h.begin(t, Request{NoDrain: true}); u.Before().Has(service.Warning) {
				t.Errorf("noted %+v", u.Before())
			}
		}, "warning serving"},
		"a new ID stays drained until it passes": {func(t *testing.T, h *host) {
			u := h.begin(t, Request{})
			must(t, h.registry.Deregister("web"))
			must(t, h.registry.Register(web("web-2"), false))
			time.Sleep(2 * time.Second)
			if got := h.history(); got != "draining" {
				t.Errorf("published %q", got)
			}
			must(t, u.Finish(t.Context()))
			must(t, u.Serving())
		}, "serving"},
		"a broken instance is critical until it has returned": {func(t *testing.T, h *host) {
			u := h.begin(t, Request{})
			if u.Evict(); h.registry.Status("web") != service.Critical {
				t.Error("it is not critical")
			}
			must(t, u.Finish(t.Context()))
		}, "draining serving"},
		"a handler of a host that awaits its handlers": {func(t *testing.T, h *host) {
			h.registry.Hold("waits for its entry handlers")
			u := h.begin(t, Request{MinHealthy: 1})
			must(t, u.Finish(t.Context()))
			must(t, u.Serving())
		}, "maintenance"},
		"a handler of a broken member that returns": {func(t *testing.T, h *host) {
			outer := h.begin(t, Request{Select: Select("web", nil), Patience: time.Second})
			outer.Evict()
			outer.Share()
			inner := h.begin(t, Request{})
			must(t, inner.Finish(t.Context()))
			must(t, inner.Serving())
		}, "draining"},
		"a handler shares the drain of its rollout": {func(t *testing.T, h *host) {
			outer := h.begin(t, Request{Select: Select("web", nil), Patience: time.Second})
			outer.Share()
			inner := h.begin(t, Request{MinHealthy: 1})
			if _, err := outer.Verify(within(t, time.Second)); err == nil {
				t.Error("verified during the inner update")
			}
			must(t, inner.Finish(t.Context()))
			must(t, inner.Serving())
			if got := h.history(); got != "draining" {
				t.Errorf("published %q", got)
			}
			must(t, outer.Finish(t.Context()))
		}, "serving"},
		"a load balancer that cannot confirm": {func(t *testing.T, h *host) {
			h.cfg.Confirm = func(context.Context, balancer.Change) (balancer.Result, error) {
				return balancer.Result{Unconfirmed: []string{"lb has failed"}}, nil
			}
			if _, err := h.Begin(t.Context(), Request{Service: "web"}); !errors.Is(err, ErrUnconfirmed) {
				t.Errorf("got %v", err)
			}
			warned := false
			u := h.begin(t, Request{Unconfirmed: true, Progress: func(text string, warning bool) { warned = warned || warning && text == "lb has failed" }})
			if must(t, u.Finish(t.Context())); !warned {
				t.Error("no warning")
			}
		}, "draining serving draining serving"},
		"results from before the change do not count": {func(t *testing.T, h *host) {
			u := h.begin(t, Request{})
			h.set(service.Critical)
			u.Close()
		}, "draining critical"},
		"a critical instance needs no others and no drain time": {func(t *testing.T, h *host) {
			h.set(service.Critical)
			time.Sleep(2 * time.Second)
			u, err := h.Begin(within(t, time.Second), Request{Service: "web", MinHealthy: 1, Drain: time.Hour})
			must(t, err)
			h.set(service.Passing)
			must(t, u.Finish(t.Context()))
		}, "critical draining serving"},
		"the drain of an operator stays": {func(t *testing.T, h *host) {
			must(t, h.registry.Drain("web", true))
			u := h.begin(t, Request{})
			must(t, u.Finish(t.Context()))
			if u.Serving() == nil {
				t.Error("a drained instance serves")
			}
		}, "draining"},
		"an operator does not end the drain": {func(t *testing.T, h *host) {
			h.begin(t, Request{})
			must(t, h.registry.Drain("web", false))
		}, "draining"},
		"without a drain": {func(t *testing.T, h *host) {
			must(t, h.begin(t, Request{NoDrain: true}).Finish(t.Context()))
			h.begin(t, Request{NoDrain: true}).Close()
		}, ""},
		"refusals": {func(t *testing.T, h *host) {
			refused := func(req Request, want error) {
				if _, err := h.Begin(t.Context(), req); !errors.Is(err, want) {
					t.Errorf("%+v: got %v, want %v", req, err, want)
				}
			}
			refused(Request{Service: "db"}, ErrUnknownService)
			refused(Request{Service: "web", MinHealthy: 1, Wait: time.Hour}, ErrTooFew)
			defer h.begin(t, Request{NoDrain: true}).Close()
			refused(Request{Service: "web", Wait: time.Second}, ErrBusy)
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHosts(t, 1, 0)[0]
				c.run(t, h)
				if got := h.history(); got != c.want {
					t.Errorf("published %q, want %q", got, c.want)
				}
			})
		})
	}
}
