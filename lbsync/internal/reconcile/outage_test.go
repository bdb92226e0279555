package reconcile

import (
	"reflect"
	"testing"
	"time"

	gossipapi "github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// TestEmptyService: no member publishes the service, for example because its name is misspelled.
func TestEmptyService(t *testing.T) {
	t.Parallel()
	full := desiredSet{set: pool.Service{Name: "web", Servers: []pool.Server{{Name: "a"}}}}
	services := []config.Service{{Name: "web"}, {Name: "api"}, {Name: "green", Guard: config.Guard{AllowEmpty: true}}, {Name: "other"}}
	o := desiredState{sets: map[string]desiredSet{"web": full, "api": {}, "green": {}}}
	want := "service api has no servers (`" + suggest.Command("gossip-lbsync why api MEMBER") + "` gives the reason)"
	for _, cfg := range []config.Target{{HAProxy: &config.HAProxy{}}, {Nginx: &config.Nginx{}}, {Twemproxy: &config.Twemproxy{}}} {
		if got := emptyOf(o, cfg, services); got != want {
			t.Errorf("got %q", got)
		}
	}
	if got := emptyOf(o, config.Target{}, services); got != "" {
		t.Errorf("a template: %q", got)
	}
}

func TestTrouble(t *testing.T) {
	t.Parallel()
	up := adapter.ActualServer{Pool: "web", Service: "web", Name: "a", Health: adapter.Up}
	down := adapter.ActualServer{Pool: "web", Service: "web", Name: "b", Health: adapter.Down, Found: "L7STS/503", For: time.Minute, Failing: true}
	drains := adapter.ActualServer{Pool: "web", Service: "web", Name: "c", Health: adapter.Up, Draining: true}
	api := adapter.ActualServer{Pool: "web_api", Service: "web", Name: "a"}
	text := []string{"web/b is down: L7STS/503"}
	served, unserved := map[string]string{}, map[string]string{"web": text[0]}
	tests := []struct {
		name    string
		servers []adapter.ActualServer
		want    serverHealth
	}{
		{"none", nil, serverHealth{up: map[string]int{}, unserved: served, failing: served}},
		{"one down", []adapter.ActualServer{up, down}, serverHealth{down: text, longDown: "web/b", up: map[string]int{"web": 1}, unserved: served, failing: unserved}},
		{"none up", []adapter.ActualServer{down, drains}, serverHealth{outage: "no server of backend web takes traffic", down: text, longDown: "web/b", up: map[string]int{"web": 0}, unserved: unserved, failing: unserved}},
		{"two backends", []adapter.ActualServer{down, api}, serverHealth{outage: "no server of backend web takes traffic", down: text, longDown: "web/b", up: map[string]int{"web": 1}, unserved: unserved, failing: unserved}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			tt.want.slow = map[string]gossipapi.Level{}
			if got := healthOf(tt.servers); !reflect.DeepEqual(got, tt.want) {
				t.Errorf("got %+v, want %+v", got, tt.want)
			}
		})
	}
}
