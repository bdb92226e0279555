package check

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// BenchmarkHTTP measures one run of an http check, server included. 100 services that are checked
// every 10 s need 10 runs a second.
func BenchmarkHTTP(b *testing.B) {
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer s.Close()
	c := definition.Check{HTTP: s.URL, Interval: 1e10}
	c.Complete()
	r := New(Config{Log: hclog.NewNullLogger()})
	b.ReportAllocs()
	for b.Loop() {
		if out := r.run(b.Context(), c); out.status != "passing" {
			b.Fatal(out)
		}
	}
}

// BenchmarkSet measures the memory of 1,000 checks between their runs.
func BenchmarkSet(b *testing.B) {
	var checks []definition.Check
	for i := range 1000 {
		c := definition.Check{ID: fmt.Sprint(i), HTTP: "http://localhost", Interval: 1e15}
		c.Complete()
		checks = append(checks, c)
	}
	var before, after runtime.MemStats
	for b.Loop() {
		runtime.GC()
		runtime.ReadMemStats(&before)
		r := New(Config{Log: hclog.NewNullLogger()})
		r.Set(checks)
		runtime.GC()
		runtime.ReadMemStats(&after)
		b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/1000, "bytes/check")
		if err := r.Stop(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
}
