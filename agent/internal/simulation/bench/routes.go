//go:build linux

package bench

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"time"

	"github.com/gossip/gossip/agent/api"
)

const (
	routeDomain = "example.com"
	routePath   = "/api"

	fewRoutes, manyRoutes = 10, 500
	routeHosts            = 5 // agents with services; one more has the proxy
	routeClients          = 8

	routeRest = 10 * time.Second // for which a proxy is measured without requests
)

// routedFleet is a cluster whose services ask for routes with tags, and a proxy on its first host.
type routedFleet struct {
	*cluster
	proxy   *routeProxy
	client  *http.Client
	servers []*http.Server // by the number of the route
}

// testRoutes compares HAProxy and gossip-lbsync with Traefik. Each gets a new cluster.
func (b *bench) testRoutes() error {
	var errs []error
	if path := b.installed("haproxy", "-v"); path != "" {
		errs = append(errs, b.measureRoutes(func(c *cluster) (*routeProxy, error) { return c.startRoutingHAProxy(path) }))
	}
	if !b.set.peers {
		return errors.Join(errs...)
	}
	if path := b.installed("traefik", "version", traefikFolder()); path != "" {
		errs = append(errs, b.measureRoutes(func(c *cluster) (*routeProxy, error) { return c.startTraefik(path) }))
	}
	return errors.Join(errs...)
}

// testBesideRoutes measures how routes add to the cost of a change of another service.
func (b *bench) testBesideRoutes() error {
	if b.installed("haproxy", "-v") == "" {
		return nil
	}
	results, err := b.goBench("./lbsync/internal/reconcile", "ChangeBesideRoutes", fmt.Sprint("-count=", b.set.trials))

	const few, many = 50, 500
	for _, kind := range []struct{ benchmark, title string }{{"services", "routes"}, {"tags", "routes of one service"}} {
		row := func(n int) goRow {
			return goRow{
				what:      fmt.Sprintf("%d %s: from a change of another service until HAProxy has it", n, kind.title),
				unit:      "ms",
				benchmark: fmt.Sprintf("ChangeBesideRoutes/%s=%d", kind.benchmark, n),
				metric:    "ms-applied-p50",
			}
		}
		err = errors.Join(err,
			b.putGo(gossip, row(few), noTarget, results),
			b.putGo(gossip, row(many), relative(2, gossip).inRow(row(few).what), results))
	}
	return err
}

// measureRoutes adds the column of one proxy.
func (b *bench) measureRoutes(start func(*cluster) (*routeProxy, error)) error {
	c, err := b.start(b.gossip(agentKind{http: true}), 1+routeHosts)
	if err != nil {
		return err
	}
	defer c.stop()

	transport := &http.Transport{MaxIdleConnsPerHost: routeClients, DisableCompression: true}
	defer transport.CloseIdleConnections()
	f := &routedFleet{cluster: c, client: &http.Client{Timeout: deliveryTimeout, Transport: transport}}
	defer f.stopServers()

	f.proxy, err = start(c)
	defer f.proxy.stop()
	if err == nil {
		err = untilError(
			func() error { return f.measure(fewRoutes, atMost(2000)) },
			func() error { return f.measure(manyRoutes, atMost(3000)) },
			f.measureRest)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f.proxy.label, err)
	}
	return nil
}

func (f *routedFleet) stopServers() {
	for _, s := range f.servers {
		_ = s.Close()
	}
}

// measure adds services until the proxy has n routes. It then measures requests, and further routes.
func (f *routedFleet) measure(n int, firstAnswer target) error {
	for len(f.servers) < n {
		if err := f.addService(); err != nil {
			return err
		}
	}
	for route := range n {
		if err := f.awaitRoute(route); err != nil {
			return err
		}
	}
	f.sleep(2 * time.Second)

	// Health checks cost the same with and without requests. This comes before the requests, so that
	// their late costs, such as closing connections, do not count as rest.
	pid := strconv.Itoa(f.proxy.processes[0].Process.Pid)
	rest, _ := usageDuring(pid, func() error { f.sleep(routeRest); return nil })
	f.put(f.proxy.label, fmt.Sprintf("%d routes: the proxy at rest, share of a core", n), "%",
		noTarget, 100*rest.share())

	// A short round opens the connections before the measurement.
	if err := f.sendToAll(n); err != nil {
		return err
	}
	const rounds, requests = 3, 2000 // of each client
	for range rounds {
		busy, err := usageDuring(pid, func() error { return f.sendToAll(requests) })
		if err != nil {
			return err
		}
		f.put(f.proxy.label, fmt.Sprintf("%d routes: CPU time of the proxy for a request", n), "µs",
			relative(0.5, traefik), busy.beyond(rest).Seconds()*1e6/routeClients/requests)
	}

	for range f.set.trials {
		f.sleep(time.Second + rand.N(time.Second)) //nolint:gosec // any moment between two timers
		began := time.Now()
		if err := untilError(f.addService, func() error { return f.awaitRoute(len(f.servers) - 1) }); err != nil {
			return err
		}
		f.put(f.proxy.label, fmt.Sprintf("%d routes: from the registration of another to its first answer", n), "ms",
			firstAnswer, ms(time.Since(began)))
	}
	return nil
}

// cpuUsage is the processor time of a proxy in a period.
type cpuUsage struct{ cpu, period time.Duration }

// usageDuring measures a process and its children while work runs.
func usageDuring(pid string, work func() error) (cpuUsage, error) {
	before, began := familyCPU(pid), time.Now()
	err := work()
	return cpuUsage{familyCPU(pid) - before, time.Since(began)}, err
}

func (u cpuUsage) share() float64 { return u.cpu.Seconds() / u.period.Seconds() }

// beyond returns the processor time without what the proxy would have used at rest in the same period.
func (u cpuUsage) beyond(rest cpuUsage) time.Duration {
	return u.cpu - time.Duration(rest.share()*float64(u.period))
}

// measureRest measures gossip-lbsync while nothing changes. Traefik has no such separate program.
func (f *routedFleet) measureRest() error {
	if f.proxy.lbsync == nil {
		return nil
	}

	daemon := &agent{name: "gossip-lbsync", cmd: f.proxy.lbsync}
	f.sleep(5 * time.Second)
	before, beforeErr := daemon.cpu()
	f.sleep(f.set.idle)
	after, afterErr := daemon.cpu()
	memory, memoryErr := daemon.memory("VmRSS")
	if err := errors.Join(beforeErr, afterErr, memoryErr); err != nil {
		return err
	}

	what := fmt.Sprintf("%d routes: `gossip-lbsync` at rest, ", manyRoutes)
	f.add(what+"share of a core", "%", atMost(1), 100*(after-before).Seconds()/f.set.idle.Seconds())
	f.add(what+"resident memory", "MiB", atMost(70), memory/(1<<20))
	return nil
}

func routeHost(route int) string { return serviceName(route) + "." + routeDomain }

// addService starts a web server that answers with the name of its service, and registers it.
func (f *routedFleet) addService() error {
	route := len(f.servers)
	host := 1 + route%routeHosts
	listener, err := net.Listen("tcp", netip.AddrPortFrom(f.addr(host), 0).String())
	if err != nil {
		return err
	}
	name := serviceName(route)
	f.servers = append(f.servers, serveHTTP(listener, name))

	definition := fmt.Appendf(nil, `{"name": %q, "port": %d, "tags": [%q]}`,
		name, listener.Addr().(*net.TCPAddr).Port, f.proxy.tag(route))
	_, err = f.agents[host].rpc.ServiceRegister(f.ctx, api.ServiceRegisterRequest{Definition: definition})
	return err
}

var errOtherService = errors.New("another service has answered")

// request returns an error unless the service of a route answers through the proxy.
func (f *routedFleet) request(route int) error {
	req, err := http.NewRequestWithContext(f.ctx, http.MethodGet, "http://"+f.proxy.addr+routePath+"/page", http.NoBody)
	if err != nil {
		return err
	}
	req.Host = routeHost(route)
	resp, err := f.client.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()

	body, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return err
	case resp.StatusCode != http.StatusOK:
		return fmt.Errorf("%s: %s", req.Host, resp.Status)
	case string(body) != serviceName(route):
		return fmt.Errorf("%s: %w: %s", req.Host, errOtherService, body)
	}
	return nil
}

// awaitRoute waits for the first answer of a route.
func (f *routedFleet) awaitRoute(route int) error {
	for began := time.Now(); ; f.sleep(pollEvery) {
		err := f.request(route)
		if err == nil || errors.Is(err, errOtherService) || time.Since(began) > stepTimeout || f.ctx.Err() != nil {
			return err
		}
	}
}

// sendToAll lets each client send n requests, to one route after the other.
func (f *routedFleet) sendToAll(n int) error {
	var firstRoutes []int
	for client := range routeClients {
		firstRoutes = append(firstRoutes, client*len(f.servers)/routeClients)
	}
	return inParallel(firstRoutes, func(first int) error {
		for i := range n {
			if err := f.request((first + i) % len(f.servers)); err != nil {
				return err
			}
		}
		return nil
	})
}
