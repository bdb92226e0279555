//go:build unix

package apply_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/record"
)

// edgeBackends have no checks, so that no state depends on the time.
var edgeBackends = []config.Backend{
	{Name: "web", Service: "web", Mode: "http", Balance: "roundrobin", Servers: config.ServersNamed},
	{Name: "web2", Service: "web", Mode: "tcp", Balance: "leastconn", Servers: config.ServersNamed},
	{Name: "api", Service: "api", Mode: "http", Balance: "roundrobin", Servers: config.ServersSlots, Slots: 3},
	{Name: "db", Service: "db", Mode: "tcp", Balance: "roundrobin", Servers: config.ServersNamed},
	{Name: "jobs", Service: "jobs", Mode: "http", Balance: "roundrobin", Servers: config.ServersNamed},
}

// edge is a real HAProxy with its updater.
type edge struct {
	*lbtest.Balancer
	*apply.Updater
	t     *testing.T
	store *record.Store
}

func newEdge(t *testing.T) *edge {
	t.Helper()
	e := &edge{Balancer: lbtest.HAProxy(t), t: t}
	_, e.store = folder(t)
	e.restartUpdater()
	return e
}

func (e *edge) restartUpdater() {
	cfg := config.Target{
		Kind: config.KindHAProxy, Name: "edge", Services: []string{"api", "db", "jobs", "web"},
		Files:   []config.File{{Dest: e.Dest, Adopt: true, Timeout: time.Minute}},
		Reload:  config.Reload{Master: e.Socket, Timeout: time.Minute},
		HAProxy: &config.HAProxy{Main: e.Main, Runtime: config.Runtime{Socket: e.Admin, Timeout: time.Minute}, Backends: edgeBackends},
	}
	a, err := haproxy.New(cfg, e.store.Memory(cfg.ID()))
	if err != nil {
		e.t.Fatal(err)
	}
	e.Updater = apply.New(cfg, a, e.store)
}

func (e *edge) query(command cli.Command) (string, error) {
	return cli.New(e.Admin, time.Minute).Do(e.t.Context(), command)
}

// reloadByHand returns when only the new worker accepts connections.
func (e *edge) reloadByHand() {
	if err := haproxy.Reload(e.t.Context(), e.Socket); err != nil {
		e.t.Fatal(err)
	}
	lbtest.Eventually(e.t, func() error {
		actual, err := e.Read(e.t.Context())
		if err == nil && actual.OldWorkers > 0 {
			err = fmt.Errorf("%d old workers", actual.OldWorkers)
		}
		return err
	})
}

func (e *edge) file() string {
	text, err := os.ReadFile(e.Dest)
	if err != nil {
		e.t.Fatal(err)
	}
	return strings.ReplaceAll(string(text), e.Dir, "DIR")
}

// state returns the servers that HAProxy has in a backend, sorted.
func (e *edge) state(backend string) (servers []string) {
	lbtest.Eventually(e.t, func() error {
		reply, err := e.query(cli.ShowState(backend))
		if err != nil {
			return err
		}
		states, err := cli.ParseServersState(reply)
		servers = nil
		for _, s := range states {
			if s.InMaint() {
				// Whether a server that is out has its address and weight, or exists, depends on reloads.
				continue
			}
			servers = append(servers, fmt.Sprint(s.Name, " ", s.Addr, " ", s.Weight, " ", s.Draining()))
		}
		return err
	})
	slices.Sort(servers)
	return servers
}

// changeServer returns the services with one server added, changed or removed.
func changeServer(r *rand.Rand, before adapter.Services) adapter.Services {
	set := before[edgeBackends[r.IntN(len(edgeBackends))].Service]
	n := r.IntN(5)
	s := pool.Server{
		Name:   fmt.Sprint("s", n),
		Addr:   netip.AddrFrom4([4]byte{127, 0, 9, byte(1 + n)}),
		Port:   uint16(80 + r.IntN(2)),
		Weight: uint16(100 + r.IntN(2)),
		State:  pool.Active,
	}
	set.Servers = slices.DeleteFunc(slices.Clone(set.Servers), func(o pool.Server) bool { return o.Name == s.Name })
	switch r.IntN(10) {
	case 0, 1, 2: // removed
	case 3:
		s.State, s.Critical = pool.Draining, r.IntN(2) == 0
		fallthrough
	default:
		set.Servers = append(set.Servers, s)
	}
	slices.SortFunc(set.Servers, func(a, b pool.Server) int { return strings.Compare(a.Name, b.Name) })
	pool.AssignIDs(set.Servers)

	after := maps.Clone(before)
	after[set.Name] = set
	return after
}

// manualEdit returns a command that an operator may send for a backend. HAProxy refuses some.
func manualEdit(r *rand.Rand, be config.Backend) cli.Command {
	ref := cli.Ref{Backend: be.Name, Server: fmt.Sprint("s", r.IntN(5))}
	if be.Servers == config.ServersSlots {
		ref.Server = fmt.Sprint("slot", 1+r.IntN(3))
	}
	return []cli.Command{
		cli.On("set server", ref, "weight", "7"),
		cli.On("set server", ref, "state", "maint"),
		cli.On("set server", ref, "state", "drain"),
		cli.SetAddr(ref, netip.MustParseAddrPort("127.0.9.99:1")),
	}[r.IntN(4)]
}

// The oracle compares all backends in each pass. Only a manual edit may differ, until the next resync.
func TestChangesEqualCompletePasses(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			compareWithOracle(t, rand.New(rand.NewPCG(seed, 0)))
		})
	}
}

func compareWithOracle(t *testing.T, r *rand.Rand) {
	tested, oracle := newEdge(t), newEdge(t)
	pools := adapter.Pools{Services: adapter.Services{}}
	for _, be := range edgeBackends {
		pools.Services[be.Service] = pool.Service{Name: be.Service}
	}

	edited := map[string]bool{}
	skipped := 0
	for step := range 120 {
		pass := (*apply.Updater).ApplyChanges
		switch n := r.IntN(40); {
		case n == 0:
			tested.restartUpdater()
			oracle.restartUpdater()
			clear(edited)
		case n == 1 && step > 0:
			tested.reloadByHand()
			oracle.reloadByHand()
			clear(edited)
		case n < 5:
			pass = (*apply.Updater).Apply
			clear(edited)
		case n < 11:
			be := edgeBackends[r.IntN(len(edgeBackends))]
			command := manualEdit(r, be)
			for _, e := range []*edge{tested, oracle} {
				if _, err := e.query(command); err != nil {
					t.Fatal(err)
				}
			}
			edited[be.Name] = true
		default:
			pools.Services = changeServer(r, pools.Services)
		}

		res, err := pass(tested.Updater, t.Context(), pools, permission)
		want, oracleErr := oracle.Apply(t.Context(), pools, permission)
		if err != nil || oracleErr != nil {
			t.Fatalf("step %d: %v; the oracle: %v", step, err, oracleErr)
		}
		skipped += len(res.Actual.Skipped)

		if got, want := tested.file(), oracle.file(); got != want {
			t.Fatalf("step %d: the file is\n%s\nwant\n%s", step, got, want)
		}
		for _, be := range edgeBackends {
			if edited[be.Name] {
				continue
			}
			if got, want := tested.state(be.Name), oracle.state(be.Name); !slices.Equal(got, want) {
				t.Fatalf("step %d: backend %s has %q, want %q", step, be.Name, got, want)
			}
			if got, want := reported(res.Actual, be.Name), reported(want.Actual, be.Name); !slices.Equal(got, want) {
				t.Fatalf("step %d: backend %s is reported as %q, want %q", step, be.Name, got, want)
			}
		}

		if _, err := tested.ReadPart(t.Context(), adapter.Part{Others: r.IntN(4) == 0}); err != nil {
			t.Fatal(err)
		}
	}
	if skipped < 120 {
		t.Errorf("the passes have skipped only %d services", skipped)
	}
}

// reported returns the servers of a backend that the loop takes for enabled.
func reported(actual adapter.Actual, backend string) (servers []string) {
	for _, s := range actual.Servers {
		if s.Pool == backend && !s.Out {
			servers = append(servers, fmt.Sprint(s.Name, " ", s.Addr, " ", s.Port, " ", s.Weight))
		}
	}
	return servers
}
