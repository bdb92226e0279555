package consulapi

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"runtime"
	"testing"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/frontend/httpserver"
	"github.com/gossip/gossip/agent/internal/view"
)

// narrow has connections for which the kernel buffers little.
type narrow struct{ net.Listener }

func (l narrow) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		err = c.(*net.TCPConn).SetWriteBuffer(128 << 10)
	}
	return c, err
}

// It measures the heap, so it is not parallel.
func TestStalledReadersHoldNoCopies(t *testing.T) {
	const instances, readers = 3000, 10
	f := newFixture(t)
	for i := range instances {
		name := fmt.Sprintf("m%05d", i)
		f.members[name] = &view.Member{Name: name, Addr: netip.MustParseAddr("10.0.0.1"), Status: view.StatusAlive, Tags: map[string]string{"role": "web"}}
	}
	f.member("n1", view.StatusAlive, nil)
	guard, err := access.New(access.Config{Default: access.Operate})
	if err != nil {
		t.Fatal(err)
	}
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := httpserver.New(httpserver.Config{Guard: guard, MaxConns: 1000, Handlers: map[string]httpserver.Handler{Prefix: f.Server}, Log: log.New(io.Discard, "", 0)})
	go func() { _ = s.Serve(narrow{l}, false) }()
	t.Cleanup(func() { _ = s.Close() })
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties pools
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	for _, path := range []string{"health/service/web", "catalog/service/web"} {
		stall := func() *http.Response {
			resp, err := http.Get("http://" + l.Addr().String() + Prefix + path)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = resp.Body.Close() })
			return resp
		}
		first := stall()
		before := heap()
		for range readers {
			stall()
		}
		if each := (heap() - before) / readers; each > first.ContentLength/4 {
			t.Errorf("%s: each reader holds %d bytes for an answer of %d", path, each, first.ContentLength)
		}
		var list []struct{}
		if body, err := io.ReadAll(first.Body); err != nil || json.Unmarshal(body, &list) != nil || len(list) != instances {
			t.Errorf("%s: got %d instances, %v", path, len(list), err)
		}
	}
}
