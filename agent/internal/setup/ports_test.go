package setup

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
)

func TestTakenDefaultPort(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		dns, http string // the network in which another program has the address
		change    func(*host, *Options)
		want      string
	}{
		"both are free":       {},
		"DNS by UDP":          {dns: "udp", want: "set dns_addr in"},
		"DNS by TCP":          {dns: "tcp", want: "set dns_addr in"},
		"HTTP":                {http: "tcp", want: "set http_addr in"},
		"Consul":              {dns: "udp", http: "tcp", want: "set dns_addr and http_addr in"},
		"HTTP needs no UDP":   {http: "udp"},
		"only files":          {http: "tcp", change: func(_ *host, o *Options) { o.NoStart = true }},
		"the agent has them":  {http: "tcp", change: func(h *host, _ *Options) { h.service.active = true }},
		"a member repeats it": {http: "tcp", change: func(h *host, _ *Options) { h.agentHasRun, h.founderMark = true, "" }},
	} {
		t.Run(name, func(t *testing.T) {
			opts := inDir(t.TempDir())
			opts.Found, opts.Timeout = true, time.Second
			_, err := Run(t.Context(), prod(), opts)
			check(t, err)
			h, err := inspect(t.Context(), opts)
			check(t, err)

			// Free ports stand for the default ones, which other tests may use.
			h.cfg.DNSAddr, h.cfg.HTTPAddr = occupy(t, tt.dns), occupy(t, tt.http)
			opts.NoStart = false
			if tt.change != nil {
				tt.change(&h, &opts)
			}
			_, err = prepare(t.Context(), h, prod(), opts)
			if (err == nil) != (tt.want == "") || !strings.Contains(fmt.Sprint(err), tt.want) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
		})
	}
}

// occupy returns an address that is taken in a network, or for "" in none.
func occupy(t *testing.T, network string) string {
	t.Helper()
	addr := loopback.Addr(t)
	var socket io.Closer
	var err error
	switch network {
	case "tcp":
		socket, err = net.Listen(network, addr)
	case "udp":
		socket, err = net.ListenPacket(network, addr)
	default:
		return addr
	}
	check(t, err)
	t.Cleanup(func() { _ = socket.Close() })
	return addr
}
