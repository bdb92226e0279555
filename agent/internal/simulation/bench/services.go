//go:build linux

package bench

import (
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
	"syscall"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/dnsserver/dnsclient"
)

// testCrash has crashes services with some instances each, and lets one instance of each die. The
// others stay, because load balancers keep the last instances of a service.
const crashes, instances = 5, 3

// These values say whether a wait is for an instance to appear or to disappear.
const present, absent = true, false

// testCrash measures how long a service whose process has died stays in DNS on all agents, and in
// HAProxy. If HAProxy is not installed, the balancer is nil, and only DNS is measured.
func (b *bench) testCrash() error {
	c, err := b.startDNSCluster(b.set.small)
	if err != nil {
		return err
	}
	defer c.stop()
	balancer, err := c.startBalancer(0, crashes, "endpoint {\n    allow_loopback = true\n  }")
	if err != nil {
		return err
	}
	defer balancer.stop()

	for i := range crashes {
		// Start the instances on neighbouring agents, and wait until DNS and HAProxy have them.
		name := fmt.Sprint("web", i)
		var processes []net.Listener
		first := i * 7 % (len(c.agents) - instances)
		for k := first; k < first+instances; k++ {
			process, err := c.register(k, name)
			if err != nil {
				return err
			}
			defer func() { _ = process.Close() }()
			processes = append(processes, process)
		}
		for k := first; k < first+instances; k++ {
			err := errors.Join(c.awaitDNS(name, k, present), balancer.await(b.ctx, name, c.agents[k].name, present))
			if err != nil {
				return err
			}
		}

		// End the first instance, and time its removal from HAProxy and from DNS side by side.
		time.Sleep(time.Second + rand.N(time.Second)) //nolint:gosec // any moment between two checks
		began := time.Now()
		if err := processes[0].Close(); err != nil {
			return err
		}
		var balancerTook time.Duration
		var waiting sync.WaitGroup
		var balancerErr error
		waiting.Go(func() {
			balancerErr = balancer.await(b.ctx, name, c.agents[first].name, absent)
			balancerTook = time.Since(began)
		})
		err = c.awaitDNS(name, first, absent)
		dnsTook := time.Since(began)
		waiting.Wait()
		if err = errors.Join(err, balancerErr); err != nil {
			return err
		}

		what := fmt.Sprintf("a process dies, with a tcp check every second: removed from DNS on all %d agents",
			len(c.agents))
		b.add(what, "ms", atMost(1100), ms(dnsTook))
		if balancer != nil {
			b.add("HAProxy sends it no more requests", "ms", atMost(1100), ms(balancerTook))
		}
	}
	return nil
}

// register starts a process on the host of an agent, and registers it as an instance of a service with a tcp check.
func (c *cluster) register(k int, name string) (net.Listener, error) {
	process, err := serveTCP(netip.AddrPortFrom(c.addr(k), 0).String())
	if err != nil {
		return nil, err
	}
	addr := process.Addr().(*net.TCPAddr)
	definition, _ := json.Marshal(map[string]any{ // of strings and numbers
		"name":  name,
		"port":  addr.Port,
		"check": map[string]any{"tcp": addr.String(), "interval": "1s"},
	})
	_, err = c.agents[k].rpc.ServiceRegister(c.ctx, api.ServiceRegisterRequest{Definition: definition})
	return process, err
}

// startDNSCluster starts agents that answer DNS.
func (b *bench) startDNSCluster(n int, flags ...string) (*cluster, error) {
	return b.start(b.gossip(agentKind{flags: flags, dns: true}), n)
}

// awaitDNS waits until the instance of a service on agent k is present, or absent, in the DNS of
// all agents. It asks one agent after the other, to save processor time.
func (c *cluster) awaitDNS(name string, k int, want bool) error {
	for i, a := range c.agents {
		for began := time.Now(); ; time.Sleep(2 * time.Millisecond) {
			found, err := c.ask(i, name, k)
			if err == nil && found == want {
				break
			}
			if time.Since(began) > stepTimeout || c.ctx.Err() != nil {
				return errors.Join(err, fmt.Errorf("the DNS of %s has %s on %s: %t", a.name, name, c.agents[k].name, found))
			}
		}
	}
	return nil
}

// ask reports whether the DNS of agent i has the instance of a service on agent k.
func (c *cluster) ask(i int, name string, k int) (bool, error) {
	answer, err := dnsclient.Ask(c.ctx, dnsclient.Question{
		Server: netip.AddrPortFrom(c.addr(i), dnsPort).String(),
		Name:   name + ".service.gossip.",
	})
	return slices.ContainsFunc(answer.Records, func(r dnsclient.Record) bool {
		return r.Data == c.addr(k).String()
	}), err
}

// balancer is an HAProxy that gossip-lbsync keeps in sync. nil does nothing.
type balancer struct {
	socket    string
	addr      string // for requests to web0
	processes []*exec.Cmd
}

// startBalancer starts HAProxy on the host of an agent, with a backend for each of the services web0,
// web1 and so on. settings are those of each service. It returns nil without HAProxy.
func (c *cluster) startBalancer(host, services int, settings string) (*balancer, error) {
	// HAProxy's own check lets a new server in, but is too slow to notice the end of the process.
	return c.startBalancerWith(host, services, settings, "check inter 1s fall 100")
}

// startBalancerWith starts HAProxy and gossip-lbsync like startBalancer. options are appended to
// each server line of HAProxy. It returns nil and no error if HAProxy is not installed.
func (c *cluster) startBalancerWith(host, services int, settings, options string) (*balancer, error) {
	b := c.bench
	haproxy := b.installed("haproxy", "-v")
	if haproxy == "" {
		return nil, nil //nolint:nilnil // documented
	}
	dir, err := os.MkdirTemp(b.dir, "lb")
	if err != nil {
		return nil, err
	}
	lb := &balancer{socket: filepath.Join(dir, "admin"), addr: fmt.Sprintf("127.%d.0.1:8080", b.subnet)}

	// Write the configurations of gossip-lbsync and of HAProxy.
	config := fmt.Sprintf("state_dir = \"state\"\nsource \"gossip\" {\n  address = %q\n  settle  = \"1s\"\n}\n",
		c.agents[host].rpcAddr)
	target := "target \"haproxy\" \"edge\" {\n  config = \"haproxy.cfg\"\n  file {\n    dest = \"backend.cfg\"\n  }\n" +
		"  reload {\n    master = \"admin-master\"\n  }\n  runtime {\n    socket = \"admin\"\n  }\n"
	for i := range services {
		config += fmt.Sprintf("service \"web%d\" {\n  %s\n}\n", i, settings)
		target += fmt.Sprintf("  backend \"web%d\" {\n    service = \"web%d\"\n    options = %q\n  }\n", i, i, options)
	}
	files := map[string]string{
		"lbsync.hcl": config + target + "}\n",
		"haproxy.cfg": "global\n  stats socket " + lb.socket + " level admin\n" +
			"defaults\n  mode http\n  timeout connect 1s\n  timeout client 1s\n  timeout server 1s\n" +
			"frontend web\n  bind " + lb.addr + "\n  default_backend web0\n",
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return nil, err
		}
	}

	run := func(program string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(b.ctx, program, args...) //nolint:gosec // the programs that the user named
		cmd.Dir = dir
		return cmd
	}
	lbsync, err := b.lbsync()
	if err != nil {
		return nil, err
	}

	// 'gossip-lbsync once' writes backend.cfg, which HAProxy needs for its start.
	if out, err := c.output(host, run(lbsync, "once", "-no-reload", "-config", "lbsync.hcl")); err != nil {
		return nil, fmt.Errorf("gossip-lbsync once: %w: %s", err, out)
	}
	daemons := []*exec.Cmd{
		run(haproxy, "-W", "-S", lb.socket+"-master", "-f", "haproxy.cfg", "-f", "backend.cfg"),
		run(lbsync, "run", "-config", "lbsync.hcl"),
	}
	for _, cmd := range daemons {
		if err := c.startOn(host, cmd); err != nil {
			lb.stop()
			return nil, err
		}
		lb.processes = append(lb.processes, cmd)
	}
	return lb, nil
}

func (l *balancer) stop() {
	if l == nil {
		return
	}
	for _, p := range l.processes {
		_ = p.Process.Signal(syscall.SIGTERM) // HAProxy's master also ends its worker
		_ = p.Wait()
	}
}

// await waits until HAProxy sends requests, or none, to a server.
func (l *balancer) await(ctx context.Context, backend, server string, want bool) error {
	if l == nil {
		return nil
	}
	for began := time.Now(); ; time.Sleep(5 * time.Millisecond) {
		text, err := l.ask(ctx, "show stat "+backend+" 4 -1") // 4: servers
		_, after, _ := strings.Cut(text, "\n"+backend+","+server+",")
		line, _, _ := strings.Cut(after, "\n")
		if err == nil && strings.Contains(line, ",UP") == want {
			return nil
		}
		if time.Since(began) > stepTimeout || ctx.Err() != nil {
			return errors.Join(err, fmt.Errorf("HAProxy has %s/%s: %q", backend, server, line))
		}
	}
}

// ask sends a command to the admin socket of HAProxy, and returns the reply.
func (l *balancer) ask(ctx context.Context, command string) (string, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", l.socket)
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	if _, err := io.WriteString(conn, command+"\n"); err != nil {
		return "", err
	}
	text, err := io.ReadAll(conn)
	return string(text), err
}

// testChecks measures what 100 services with http checks cost an agent.
func (b *bench) testChecks() error {
	const checks, period = 100, 20 * time.Second
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	web := serveHTTP(listener, "good")
	defer func() { _ = web.Close() }()
	config, err := b.definitions(checks, fmt.Sprintf("http = \"http://%s/health\"\n    interval = \"10s\"", listener.Addr()))
	if err != nil {
		return err
	}

	// Two agents run at the same time: one without services, and one with them.
	const bare, loaded = 0, 1
	var memory, cpu [2]float64
	flags := [][]string{bare: nil, loaded: {"-config-file=" + config}}
	err = inParallel([]int{bare, loaded}, func(i int) error {
		c, err := b.startDNSCluster(1, flags[i]...)
		if err != nil {
			return err
		}
		b.sleep(settleTime)
		before, err1 := c.agents[0].cpu()
		b.sleep(period)
		after, err2 := c.agents[0].cpu()

		// The garbage collector needs memory, too, and has not run yet in an agent without work.
		// These requests make it run in both agents.
		for range 5000 {
			_, err = c.agents[0].rpc.Stats(b.ctx)
		}
		anon, err3 := c.agents[0].memory("RssAnon")
		c.stop()
		if err := errors.Join(err, err1, err2, err3); err != nil {
			return err
		}
		memory[i] = anon
		cpu[i] = (after - before).Seconds() / period.Seconds()
		return nil
	})
	if err != nil {
		return err
	}

	what := fmt.Sprintf("%d services with http checks every 10 s: share of a core", checks)
	b.add(what, "%", atMost(1), 100*(cpu[loaded]-cpu[bare]))
	b.add("their memory", "MiB", atMost(5), (memory[loaded]-memory[bare])/(1<<20))
	return nil
}

// serveTCP accepts the connections of checks, which would otherwise fill the kernel's queue.
func serveTCP(addr string) (net.Listener, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_ = conn.Close()
		}
	}()
	return l, nil
}

// serveHTTP starts a web server that answers with a text.
func serveHTTP(l net.Listener, text string) *http.Server {
	s := &http.Server{
		ReadHeaderTimeout: stepTimeout,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, text)
		}),
	}
	go func() { _ = s.Serve(l) }() // until closed
	return s
}

// definitions writes a configuration file with services that have the same check.
func (b *bench) definitions(n int, check string) (path string, err error) {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, "service {\n  name = \"s%d\"\n  port = %d\n  check {\n    %s\n  }\n}\n", i, 1000+i, check)
	}
	path = filepath.Join(b.dir, "services.hcl")
	return path, os.WriteFile(path, []byte(text.String()), 0o600)
}
