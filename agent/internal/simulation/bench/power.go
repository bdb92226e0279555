//go:build linux

package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// The first hosts are the servers of Consul. The next has the load balancer, and the others a web server.
const edgeHost, webHosts = consulServers, 5

const (
	requestEvery = 10 * time.Millisecond
	// A delayed request has waited for a connection to the dead host. A slow one is noticed by its user.
	delayedRequest = 250 * time.Millisecond
	slowRequest    = 500 * time.Millisecond
	// clientTimeout is longer than a timeout of HAProxy for the connection, and a retry.
	clientTimeout = 5 * time.Second
	serverPause   = 3 * time.Second
)

// edgeConfig has the timeouts of Debian's package.
const edgeConfig = `global
    stats socket %s level admin
    maxconn 1000
defaults
    mode http
    timeout connect 5s
    timeout client 50s
    timeout server 50s
`

// consulBackend has the resolver and the server-template of Consul's tutorial for HAProxy. Its other lines
// are those that 'gossip-lbsync init' leads to.
const consulBackend = `frontend web-80
    bind :80
    default_backend web
resolvers consul
    nameserver consul 127.0.0.1:8600
    accepted_payload_size 8192
    hold valid 5s
backend web
    balance roundrobin
    option redispatch 1
    timeout connect 2s
    timeout queue 5s
    timeout check 0
    retries 3
    retry-on conn-failure
    option tcp-check
    tcp-check connect default
    server-template web 10 _web._tcp.service.consul resolvers consul resolve-opts allow-dup-ip resolve-prefer ipv4 check inter 2s downinter 200ms rise 1
`

// nginxEdgeConfig has one worker, and its files in the directory of the argument.
const nginxEdgeConfig = `daemon off;
user root;
pid %[1]s/pid;
error_log stderr crit;
events { worker_connections 1000; }
http {
    access_log off;
    client_body_temp_path %[1]s/body;
    proxy_temp_path %[1]s/proxy;
    include %[1]s/conf.d/*.conf;
}
`

const harmedRequests = "requests that fail, or wait for over 0.5 s"

// edge is a load balancer in front of the web servers of a cluster.
type edge struct {
	*webCluster
	nginx    bool   // in place of HAProxy
	files    string // the directory of the load balancer
	balancer balancer
	servers  map[int]*http.Server // by host
	paused   sync.RWMutex         // while it is locked, no server answers
}

// testPowerLoss measures what the clients of HAProxy notice when a web host loses power. Trials mostly
// wait, and differ by seconds. So each program has two clusters, and all run at the same time.
func (b *bench) testPowerLoss() error {
	haproxy := b.installed("haproxy", "-v")
	if haproxy == "" {
		return nil
	}
	kinds := slices.Repeat(b.gossipAndConsul(agentKind{dns: true, http: true, hosts: true}), 2)
	return b.measurePowerLosses(kinds, func(e *edge) error { return e.startHAProxy(haproxy) })
}

// testPowerLossNginx is testPowerLoss with nginx, for gossip alone.
func (b *bench) testPowerLossNginx() error {
	nginx := b.installed("nginx", "-v")
	if nginx == "" {
		return nil
	}
	kinds := slices.Repeat([]agentKind{b.gossip(agentKind{dns: true, http: true, hosts: true})}, 2)
	return b.measurePowerLosses(kinds, func(e *edge) error { return e.startNginx(nginx) })
}

func (b *bench) measurePowerLosses(kinds []agentKind, startBalancer func(*edge) error) error {
	return inParallel(kinds, b.withWeb(edgeHost+1+webHosts, func(c *webCluster) error {
		e := &edge{webCluster: c, servers: map[int]*http.Server{}}
		defer e.end()
		err := untilError(
			func() error { return c.await("web", 0) },
			func() error { return inTurn(c.all[edgeHost+1:], e.serve) },
			func() error { return c.await("web", webHosts) },
			e.makeDirectory,
			func() error { return startBalancer(e) })

		for trial := 0; trial < b.set.trials && err == nil; trial++ {
			err = e.losePower(edgeHost + 1 + trial%webHosts)
		}
		if err != nil {
			return err
		}
		return e.pauseServers()
	}))
}

// serve starts the web server of a host, and registers it with the check of 'gossip service init'.
func (e *edge) serve(i int) error {
	if err := e.listen(i); err != nil {
		return err
	}
	_, _, err := e.call(i, http.MethodPut, "agent/service/register",
		fmt.Sprintf(`{"Name": "web", "Port": 80, "Check": {"HTTP": "http://%s/health", "Interval": "2s"}}`, e.addr(i)))
	return err
}

// listen starts the web server of host i, which answers with the name of its agent.
func (e *edge) listen(i int) error {
	l, err := e.net.ListenTCP(i, 80)
	if err != nil {
		return err
	}
	s := &http.Server{
		ReadHeaderTimeout: stepTimeout,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			e.paused.RLock()
			defer e.paused.RUnlock()
			_, _ = io.WriteString(w, agentName(i))
		}),
	}
	e.servers[i] = s
	go func() { _ = s.Serve(l) }()
	return nil
}

func (e *edge) end() {
	e.balancer.stop()
	for _, s := range e.servers {
		_ = s.Close()
	}
}

func (e *edge) path(name string) string { return filepath.Join(e.files, name) }

// makeDirectory creates the directory of the load balancer, with a file for gossip-lbsync.
func (e *edge) makeDirectory() (err error) {
	if e.files, err = os.MkdirTemp(e.dir, "lb"); err != nil {
		return err
	}
	return errors.Join(
		os.Mkdir(e.path("conf.d"), 0o700),
		os.WriteFile(e.path("lbsync.hcl"), fmt.Appendf(nil, "state_dir = %q\n", e.path("state")), 0o600))
}

// program returns a command that finds the load balancer in its PATH.
func (e *edge) program(proxy, path string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(e.ctx, path, args...) //nolint:gosec // the programs that the user named
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(proxy)+":"+os.Getenv("PATH"))
	return cmd
}

// keepRunning runs a program on the edge host, until the balancer stops.
func (e *edge) keepRunning(cmd *exec.Cmd) error {
	err := e.startOn(edgeHost, cmd)
	if err == nil {
		e.balancer.processes = append(e.balancer.processes, cmd)
	}
	return err
}

// startHAProxy starts HAProxy on the edge host. For Consul, its configuration has the frontend and
// the backend from the start.
func (e *edge) startHAProxy(haproxy string) error {
	e.balancer.socket = e.path("admin")
	config := fmt.Sprintf(edgeConfig, e.balancer.socket)
	if e.kind.label == consul {
		config += consulBackend
	}
	cmd := e.program(haproxy, haproxy, "-W", "-S", e.path("master"), "-p", e.path("pid"),
		"-f", e.path("haproxy.cfg"), "-f", e.path("conf.d"))
	err := untilError(
		func() error { return os.WriteFile(e.path("haproxy.cfg"), []byte(config), 0o600) },
		func() error { return e.keepRunning(cmd) },
		func() error { return e.awaitServers(0, webHosts) }) // any number: HAProxy only has to answer
	if err != nil || e.kind.label == consul {
		return err
	}
	return e.startSync(haproxy)
}

// startNginx starts nginx on the edge host.
func (e *edge) startNginx(nginx string) error {
	e.nginx = true
	return untilError(
		func() error {
			return os.WriteFile(e.path("nginx.conf"), fmt.Appendf(nil, nginxEdgeConfig, e.files), 0o600)
		},
		func() error { return e.keepRunning(e.program(nginx, nginx, "-p", e.files, "-c", e.path("nginx.conf"))) },
		func() error { return e.awaitServers(0, webHosts) },
		func() error { return e.startSync(nginx) })
}

// startSync lets 'gossip-lbsync init' add the service to a load balancer, and starts 'gossip-lbsync run'.
func (e *edge) startSync(proxy string) error {
	lbsync, err := e.lbsync()
	if err != nil {
		return err
	}
	config := "-config=" + e.path("lbsync.hcl")
	setUp := e.program(proxy, lbsync, "init", filepath.Base(proxy), "-service=web", "-listen=:80",
		"-pid-file="+e.path("pid"), config)
	if out, err := e.output(edgeHost, setUp); err != nil {
		return fmt.Errorf("gossip-lbsync init: %w: %s", err, out)
	}
	if err := e.keepRunning(e.program(proxy, lbsync, "run", config)); err != nil {
		return err
	}

	// With systemd, init itself waits for the first update.
	for began := time.Now(); ; e.sleep(500 * time.Millisecond) {
		out, err := e.output(edgeHost, e.program(proxy, lbsync, "status", "-format=json", config))
		var status struct{ Targets []struct{ State string } }
		err = cmp.Or(err, json.Unmarshal([]byte(out), &status))
		if err == nil && len(status.Targets) == 1 && status.Targets[0].State == "in sync" {
			return nil
		}
		if time.Since(began) > stepTimeout || e.ctx.Err() != nil {
			return errors.Join(err, fmt.Errorf("gossip-lbsync is not in sync: %s", out))
		}
	}
}

// countServers returns how many servers the load balancer has, and how many of them get requests.
// It fails if the load balancer does not run.
func (e *edge) countServers() (listed, used int, err error) {
	if !e.nginx {
		text, err := e.balancer.ask(e.ctx, "show stat -1 4 -1") // 4: servers
		used = strings.Count(text, ",UP")
		return used + strings.Count(text, ",DRAIN"), used, err
	}

	if _, err := os.Stat(e.path("pid")); err != nil {
		return 0, 0, err
	}
	files, err := filepath.Glob(e.path("conf.d/*.conf"))
	for _, file := range files {
		text, _ := os.ReadFile(file) //nolint:gosec // of this benchmark
		listed += strings.Count(string(text), " weight=")
		used += strings.Count(string(text), " weight=") - strings.Count(string(text), " backup;")
	}
	return listed, used, err
}

// awaitServers waits until the load balancer runs, and has the wanted number of servers. None of
// them may be bypassed.
func (e *edge) awaitServers(least, most int) error {
	for began := time.Now(); ; e.sleep(100 * time.Millisecond) {
		listed, used, err := e.countServers()
		if err == nil && used == listed && used >= least && used <= most {
			return nil
		}
		if time.Since(began) > stepTimeout || e.ctx.Err() != nil {
			return errors.Join(err, fmt.Errorf("the load balancer uses %d of %d servers, not %d", used, listed, most))
		}
	}
}

// addRow adds a value, in a row of its own for nginx.
func (e *edge) addRow(what, unit string, goal target, value float64) {
	if e.nginx {
		what = "nginx: " + what
	}
	e.add(what, unit, goal, value)
}

// newHTTPClient returns a client on the host of the load balancer.
func (e *edge) newHTTPClient() *http.Client {
	return &http.Client{
		Timeout: clientTimeout,
		Transport: &http.Transport{
			MaxIdleConnsPerHost: 100,
			DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
				return e.net.Dial(ctx, edgeHost, netip.MustParseAddrPort(addr))
			},
		},
	}
}

// pauseServers shows whether the short timeouts mistake a pause for a failure.
func (e *edge) pauseServers() error {
	if err := e.awaitServers(webHosts, webHosts); err != nil {
		return err
	}
	client := e.newHTTPClient()
	defer client.CloseIdleConnections()
	began := time.Now()
	p := startProbe(e.ctx, "HAProxy", requestEvery, func() string { return fetch(client, "http://127.0.0.1:80") })

	e.paused.Lock()
	e.sleep(serverPause)
	e.paused.Unlock()
	e.sleep(serverPause)
	p.stop()
	failed := harmOf(p.answers[0], began).failed
	e.addRow("requests that fail if all servers pause for 3 s", "", atMost(0), float64(failed))
	return nil
}

// losePower is one trial. While clients send requests, host i stops sending packets. losePower adds
// rows for what the clients notice until the load balancer has removed the host, and then brings
// the host back.
func (e *edge) losePower(i int) error {
	if err := e.awaitServers(webHosts, webHosts); err != nil {
		return err
	}

	client := e.newHTTPClient()
	defer client.CloseIdleConnections()
	p := startProbe(e.ctx, "HAProxy", requestEvery, func() string { return fetch(client, "http://127.0.0.1:80") })
	defer p.stop()
	e.sleep(4*time.Second + rand.N(2*time.Second)) //nolint:gosec // any moment between two checks

	// Isolate the host first, so that no other host sees its connections close.
	began := time.Now()
	e.net.Isolate(i)
	e.agents[i].kill()
	if err := errors.Join(e.servers[i].Close(), e.awaitServers(webHosts-1, webHosts-1)); err != nil {
		return err
	}
	e.sleep(time.Second) // shows that no further request waits
	p.stop()

	answers := p.answers[0]
	wasInUse := slices.ContainsFunc(answers, func(a answer) bool { return a.text == agentName(i) })
	if !wasInUse {
		return fmt.Errorf("%s got no request before its loss", agentName(i))
	}
	h := harmOf(answers, began)
	share := 1.0 / 4
	lastsGoal := relative(0.8, consul)
	if e.nginx {
		share = 1.0 / 3
		lastsGoal = noTarget
	}
	e.addRow(harmedRequests, "", relative(share, consul).inRow(harmedRequests), float64(h.slow+h.failed))
	e.addRow("of these, those that fail", "", noTarget, float64(h.failed))
	e.addRow("sum of the waiting of all requests", "s", noTarget, h.waited.Seconds())
	e.addRow("from the loss until the last delayed request is sent", "s", lastsGoal, h.lasts.Seconds())
	e.addRow("longest wait for an answer", "s", noTarget, h.longest.Seconds())

	e.net.Isolate(-1) // ends the isolation
	return errors.Join(e.listen(i), e.restart(i, 0))
}

// fetch returns the body of a successful answer, or noAnswer.
func fetch(client *http.Client, url string) string {
	resp, err := client.Get(url) //nolint:noctx // the client has a timeout
	if err != nil {
		return noAnswer
	}
	defer func() { _ = resp.Body.Close() }()
	if text, err := io.ReadAll(resp.Body); err == nil && resp.StatusCode == http.StatusOK {
		return string(text)
	}
	return noAnswer
}

// harm is what clients have noticed of a fault.
type harm struct {
	slow, failed int
	lasts        time.Duration // from the fault until the last delayed or failed request was sent
	longest      time.Duration // of the delayed requests that have succeeded
	waited       time.Duration // by all requests, also the failed ones
}

// harmOf sums up the failures and delays that clients have noticed. It looks at the requests that
// were open at the time of the fault, or were sent after it.
func harmOf(answers []answer, fault time.Time) (h harm) {
	for _, a := range answers {
		if a.received.Before(fault) {
			continue
		}

		took := a.received.Sub(a.sent)
		h.waited += took
		switch {
		case a.text == noAnswer:
			h.failed++
		case took > slowRequest:
			h.slow++
			h.longest = max(h.longest, took)
		case took > delayedRequest:
			h.longest = max(h.longest, took)
		default:
			continue // answered in time
		}
		h.lasts = max(h.lasts, a.sent.Sub(fault))
	}
	return h
}
