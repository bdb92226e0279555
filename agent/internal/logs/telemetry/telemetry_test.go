package telemetry

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-metrics"
)

// TestServers sends metrics to real sockets. It is not parallel, because it replaces the global
// collection of go-metrics.
func TestServers(t *testing.T) {
	host, err := os.Hostname()
	if err != nil {
		t.Skip("this host has no name:", err)
	}
	statsd, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer statsd.Close()
	statsite, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer statsite.Close()
	tel, err := Start(Config{
		StatsiteAddr: statsite.Addr().String(),
		StatsdAddr:   statsd.LocalAddr().String(),
		Dump:         io.Discard,
		Log:          hclog.NewNullLogger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	metrics.IncrCounter([]string{"serf", "events", "a b:c"}, 1)
	metrics.AddSample([]string{"agent", "invoke", "./x.sh"}, 2.5)
	metrics.SetGauge([]string{"depth"}, 3)
	conn, err := statsite.Accept()
	if err != nil {
		t.Fatal(err)
	}
	deadline := time.Now().Add(20 * time.Second)
	if err := errors.Join(conn.SetReadDeadline(deadline), statsd.SetReadDeadline(deadline)); err != nil {
		t.Fatal(err)
	}
	// until reads until a name arrives. Then both servers are connected.
	packet := make([]byte, 65536)
	until := func(name string, got []byte, read func([]byte) (int, error)) []byte {
		for !strings.Contains(string(got), name) {
			n, err := read(packet)
			if err != nil {
				t.Fatalf("%v after %q", err, got)
			}
			got = append(got, packet[:n]...)
		}
		return got
	}
	fromStatsd := func(b []byte) (int, error) { n, _, err := statsd.ReadFrom(b); return n, err }
	tcp := until("depth", nil, conn.Read)
	udp := until("depth", nil, fromStatsd)
	tel.Stop()
	metrics.IncrCounter([]string{"late"}, 1) // must not panic
	for what, got := range map[string]string{"statsite": string(tcp), "statsd": string(udp)} {
		for _, want := range []string{
			"serf-agent.serf.events.a_b_c:1.000000|c\n",
			"serf-agent.agent.invoke../x.sh:2.500000|ms\n",
			"serf-agent." + host + ".depth:3.000000|g\n",
		} {
			if !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want %q", what, got, want)
			}
		}
		if strings.Contains(got, "late") {
			t.Errorf("%s: a figure came after the end", what)
		}
	}
	if metrics.Default() == tel.metrics {
		t.Error("the global still leads to what was stopped")
	}
}

func TestBadAddress(t *testing.T) {
	for _, cfg := range []Config{{StatsdAddr: "localhost"}, {StatsiteAddr: "localhost"}} {
		cfg.Log = hclog.NewNullLogger()
		if _, err := Start(cfg); err == nil || !strings.Contains(err.Error(), "_addr") {
			t.Errorf("%+v: got %v", cfg, err)
		}
	}
}
