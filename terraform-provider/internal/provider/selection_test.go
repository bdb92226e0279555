package provider

import (
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// meter is a proxy that counts the traffic to one agent.
type meter struct {
	addr               string
	bytes, connections atomic.Int64
}

func startMeter(t *testing.T, target string) *meter {
	m := &meter{}
	m.addr = serveTCP(t, func(conn net.Conn) {
		m.connections.Add(1)
		forward(conn, target, m)
	})
	return m
}

func (m *meter) Write(p []byte) (int, error) {
	m.bytes.Add(int64(len(p)))
	return len(p), nil
}

// serveTCP serves each connection to a new loopback port until the test ends, and returns its address.
func serveTCP(t *testing.T, handle func(net.Conn)) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	succeeds(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go handle(conn)
		}
	}()
	return listener.Addr().String()
}

// forward connects a client with a TCP address until one of them ends. tap gets both directions.
func forward(conn io.ReadWriteCloser, target string, tap io.Writer) {
	defer conn.Close()
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(server, io.TeeReader(conn, tap))
		_ = server.Close()
	}()
	_, _ = io.Copy(conn, io.TeeReader(server, tap))
}

// fillCatalog adds the objects from s<from> to s<to-1>: a service on an external node of that name,
// another instance on the external node rds, and an entry.
func fillCatalog(t *testing.T, c *client.Client, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		name := fmt.Sprint("s", i)
		definition := fmt.Appendf(nil, `{"name": %q, "address": "db.invalid", "port": 1}`, name)
		for _, node := range []string{name, "rds"} {
			_, err := c.ExternalRegister(t.Context(), api.ExternalRegisterRequest{Node: node, Definition: definition})
			succeeds(t, err)
		}
		writeEntry(t, c, name+"/k", "v")()
	}
}

// What a block reads does not depend on the number of other services, and its requests share a connection.
func TestBlocksReadOnlyWhatTheyNeed(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "n1", nil)
	other := agenttest.Dial(t, a)
	m := startMeter(t, a.RPCAddr())
	const db = `"node": "rds", "name": "s0", "address": "db.invalid", "port": 1`
	external := newCore(t, "gossip_external_service", m.addr)
	external.applies(toCreate, db)

	blocks := map[string]func(){"gossip_external_service": func() { external.plans(noChange, db) }}
	for _, source := range []struct{ kind, arguments string }{
		{"gossip_agent", ""},
		{"gossip_coordinates", ""},
		{"gossip_entries", `"prefix": "s0/"`},
		{"gossip_member", `"name": "n1"`},
		{"gossip_members", ""},
		{"gossip_service", `"name": "s0"`},
		{"gossip_service", `"name": "s0", "failover": true`},
		{"gossip_service", `"name": "s0", "datacenter": "dc1"`},
	} {
		blocks[fmt.Sprint(source)] = func() { external.configure().reads(source.kind, source.arguments, nil) }
	}
	measure := func() map[string]int64 {
		bytes := map[string]int64{}
		for name, run := range blocks {
			m.bytes.Store(0)
			m.connections.Store(0)
			run()
			bytes[name] = m.bytes.Load()
			if n := m.connections.Load(); n != 1 {
				t.Errorf("%s has opened %d connections", name, n)
			}
		}
		return bytes
	}

	fillCatalog(t, other, 0, 3)
	small := measure()
	fillCatalog(t, other, 3, 30)
	for name, large := range measure() {
		if large > small[name]*12/10 {
			t.Errorf("%s needs %d bytes among 3 services, and %d among 30", name, small[name], large)
		}
	}
}

// With other live members, data sources skip the member list. Guards and errors must still have it.
func TestGuardsCountAllMembers(t *testing.T) {
	t.Parallel()
	agents := agenttest.Cluster(t, "web", 3, func(i int, cfg *agent.Config) {
		if i == 1 {
			cfg.Tags = map[string]string{"svc:api": "80", "zone": "a.b"}
		}
	})
	s := serveAt(t, text(agents[0].RPCAddr()))
	const all = "web-1 (alive), web-2 (alive), web-3 (alive)"
	for kind, arguments := range map[string]string{
		"gossip_entries": "",
		"gossip_member":  `"name": "web-2"`,
		"gossip_members": `"tags": {"zone": "a.b"}`,
		"gossip_service": `"name": "api"`,
	} {
		s.reads(kind, fields(arguments, `"guard": {"min_alive": 3}`), nil)
		s.readFails(kind, fields(arguments, `"guard": {"min_alive": 4}`), "sees 3 alive members, but guard.min_alive is 4; it sees "+all)
	}

	s.reads("gossip_member", `"name": "web-2"`, attributes{"services.0": "api"})
	s.reads("gossip_members", `"tags": {"zone": "a.b"}`, attributes{"names.#": "1", "names.0": "web-2"})
	s.reads("gossip_service", `"name": "api"`, attributes{"total": "1", "instances.0.node": "web-2"})
	s.readFails("gossip_member", `"name": "typo"`, all)
	s.readFails("gossip_member", `"name": "web-2", "status": "left"`, "sees it as alive")
	s.readFails("gossip_service", `"name": "api", "wait": {"min": 2, "timeout": "10ms"}`, all)
}
