package haproxy

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/plan"
)

func TestBackendForGRPCHasNoCounters(t *testing.T) {
	t.Parallel()
	var s plan.Server
	s.Name = "web-1"
	s.Requests.HTTP = true
	s.Requests.Responses = 200
	for mode, want := range map[string]int64{config.ModeHTTP: 200, config.ModeGRPC: 0} {
		be := config.Backend{Name: "web", Mode: mode, Options: "check proto h2"}
		got := new(Adapter).describe(be, map[string]plan.Server{s.Name: s})[0].Counters
		if got.Answered != want || (got.ID == "") != (want == 0) {
			t.Errorf("mode %s: %+v", mode, got)
		}
	}
}

func TestRetransmissionAdvice(t *testing.T) {
	t.Parallel()
	backends := []config.Backend{{Name: "web", Mode: config.ModeHTTP}, {Name: "db", Mode: config.ModeTCP}, {Name: "rpc", Mode: config.ModeGRPC}}
	for value, advised := range map[string]bool{"15\n": true, "8\n": true, "7\n": false, "5\n": false, "": false} {
		root := fstest.MapFS{"proc/sys/net/ipv4/tcp_retries2": {Data: []byte(value)}}
		got := RetransmissionAdvice(root, backends...)
		if strings.Contains(got, "of db, rpc that") != advised || (got != "") != advised {
			t.Errorf("%q: got %q", value, got)
		}
		if got := RetransmissionAdvice(root, backends[0]); got != "" {
			t.Errorf("for HTTP: %q", got)
		}
	}
}
