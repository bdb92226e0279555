package balancer

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

func TestKeysMoveAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRig(t).lb
		_, _, err := b.Attach(api.BalancerRequest{Name: "cache", Services: []string{"redis"}, Rings: []api.BalancerRing{
			{Part: api.BalancerPart{Service: "redis"}, DrainTimeout: time.Hour},
			{Part: api.BalancerPart{Service: "redis", Tags: []string{"eu"}}, DrainTimeout: time.Minute},
			{Part: api.BalancerPart{Service: "www"}, DrainTimeout: time.Second}, // not among its services
		}})
		if err != nil {
			t.Fatal(err)
		}

		for want, i := range map[time.Duration]service.Instance{
			time.Hour:   {Name: "redis"},
			time.Minute: {Name: "redis", Tags: []string{"eu"}},
			0:           {Name: "www"},
		} {
			if got, onRing := b.Rings().KeysMoveAfter(i); got != want || onRing != (want > 0) {
				t.Errorf("%+v: got %v, %t; want %v", i, got, onRing, want)
			}
		}
	})
}

// The ring keeps the instance for two minutes.
func TestDrainWaitsOnlyForARingThatEndsInTime(t *testing.T) {
	for _, c := range []struct {
		limit, takes  time.Duration
		forced, fails bool
	}{
		{limit: 2 * time.Minute, takes: 0, fails: true},
		{limit: 3 * time.Minute, takes: 2 * time.Minute},
		{limit: time.Minute, takes: time.Minute, forced: true, fails: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newRig(t).web
			start := time.Now()
			b.cfg.Call = func(context.Context, string, uint8, []byte, peer.Options) (peer.Reply, error) {
				a := answer{Confirmed: 1}
				if remains := 2*time.Minute - time.Since(start); remains > 0 {
					a = answer{Waiting: "on the ring", Remains: remains}
				}
				body, err := json.Marshal(a)
				return peer.Reply{Body: body}, err
			}

			ctx, cancel := context.WithTimeout(t.Context(), c.limit)
			defer cancel()
			_, err := b.Confirm(ctx, Change{Service: "www", SkipGone: c.forced, Waiting: func(string) {}})
			if took := time.Since(start).Truncate(time.Second); took != c.takes || (err != nil) != c.fails {
				t.Errorf("%+v: got %v after %v", c, err, took)
			}
			if err != nil && !strings.Contains(err.Error(), "-balancer-timeout") {
				t.Errorf("%q names no remedy", err)
			}
		})
	}
}

func TestDrainFailsAtOnceIfARingIgnoresIt(t *testing.T) {
	for _, forced := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b := newRig(t).web
			b.cfg.Call = func(context.Context, string, uint8, []byte, peer.Options) (peer.Reply, error) {
				body, err := json.Marshal(answer{Waiting: "on the ring", Remains: 100 * 365 * 24 * time.Hour})
				return peer.Reply{Body: body}, err
			}

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, err := b.Confirm(ctx, Change{Service: "www", SkipGone: forced, Waiting: func(string) {}})
			if ctx.Err() != nil || err == nil || !strings.Contains(err.Error(), "remove the service") {
				t.Errorf("forced %t: got %v; the context has %v", forced, err, ctx.Err())
			}
		})
	}
}

// A load balancer for www also uses WWW, even if a member has www.
func TestLoadBalancerOfAServiceInAnotherCase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		part := api.BalancerPart{Service: "www", Tags: []string{"eu"}}
		_, _, err := r.lb.Attach(api.BalancerRequest{
			Name: "cache", Services: []string{"www"},
			Parts: []api.BalancerPart{part}, Rings: []api.BalancerRing{{Part: part, DrainTimeout: time.Minute}},
		})
		if err != nil {
			t.Fatal(err)
		}

		own := service.Instance{ID: "WWW", Name: "WWW", Tags: []string{"eu"}}
		for _, tags := range []map[string]string{nil, {"svc:www": "80"}} {
			r.view.Publish([]*view.Member{
				{Name: "lb", Status: view.StatusAlive, Registered: []service.Instance{own}},
				{Name: "web", Status: view.StatusAlive, Tags: tags},
			})

			asked := len(r.lb.Hosts("WWW")) == 1
			parts := r.lb.Parts("WWW")
			inPart := len(parts) == 1 && parts[0].Has(service.Candidate{Instance: own})
			_, onRing := r.lb.Rings().KeysMoveAfter(own)
			if !asked || !inPart || !onRing {
				t.Errorf("with the tags %v: asked %t, in the part %t, on the ring %t", tags, asked, inPart, onRing)
			}
		}
	})
}
