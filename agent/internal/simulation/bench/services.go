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

// testCrash lets one instance of each of several services die. The others stay, because load balancers keep the last ones.
const crashes, instances = 5, 3

// testCrash measures how long a service whose process has died stays in DNS on all agents, and in HAProxy.
func (b *bench) testCrash() error {
	c, err := b.services(b.set.small)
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
			if err := errors.Join(c.resolved(name, k, true), balancer.await(b.ctx, name, c.agents[k].name, true)); err != nil {
				return err
			}
		}
		time.Sleep(time.Second + rand.N(time.Second)) //nolint:gosec // any moment between two checks
		began := time.Now()
		if err := processes[0].Close(); err != nil {
			return err
		}
		var balanced time.Duration
		var waiting sync.WaitGroup
		var failed error
		waiting.Go(func() {
			failed = balancer.await(b.ctx, name, c.agents[first].name, false)
			balanced = time.Since(began)
		})
		err = c.resolved(name, first, false)
		took := time.Since(began)
		waiting.Wait()
		if err = errors.Join(err, failed); err != nil {
			return err
		}
		b.add(fmt.Sprintf("a process dies, with a tcp check every second: removed from DNS on all %d agents", len(c.agents)), "ms", atMost(1100), ms(took))
		if balancer != nil {
			b.add("HAProxy sends it no more requests", "ms", atMost(1100), ms(balanced))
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

// services starts agents that answer DNS.
func (b *bench) services(n int, flags ...string) (*cluster, error) {
	return b.start(b.gossip(agentKind{flags: flags, dns: true}), n)
}

// resolved waits until the DNS of all agents has, or no longer has, the instance of a service on agent k. It asks one after the other,
// to save processor time.
func (c *cluster) resolved(name string, k int, want bool) error {
	for i, a := range c.agents {
		for began := time.Now(); ; time.Sleep(2 * time.Millisecond) {
			found, err := c.ask(i, name, k)
			if err == nil && found == want {
				break
			}
			if time.Since(began) > limit || c.ctx.Err() != nil {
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

// startBalancerWith also takes the options of each server.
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
	l := &balancer{socket: filepath.Join(dir, "admin"), addr: fmt.Sprintf("127.%d.0.1:8080", b.subnet)}
	config := fmt.Sprintf("state_dir = \"state\"\nsource \"gossip\" {\n  address = %q\n  settle  = \"1s\"\n}\n", c.agents[host].rpcAddr)
	target := "target \"haproxy\" \"edge\" {\n  config = \"haproxy.cfg\"\n  file {\n    dest = \"backend.cfg\"\n  }\n" +
		"  reload {\n    master = \"admin-master\"\n  }\n  runtime {\n    socket = \"admin\"\n  }\n"
	for i := range services {
		config += fmt.Sprintf("service \"web%d\" {\n  %s\n}\n", i, settings)
		target += fmt.Sprintf("  backend \"web%d\" {\n    service = \"web%d\"\n    options = %q\n  }\n", i, i, options)
	}
	for name, text := range map[string]string{
		"lbsync.hcl": config + target + "}\n",
		"haproxy.cfg": "global\n  stats socket " + l.socket + " level admin\n" +
			"defaults\n  mode http\n  timeout connect 1s\n  timeout client 1s\n  timeout server 1s\n" +
			"frontend web\n  bind " + l.addr + "\n  default_backend web0\n",
	} {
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
	if out, err := c.output(host, run(lbsync, "once", "-no-reload", "-config", "lbsync.hcl")); err != nil {
		return nil, fmt.Errorf("gossip-lbsync once: %w: %s", err, out)
	}
	for _, cmd := range []*exec.Cmd{
		run(haproxy, "-W", "-S", l.socket+"-master", "-f", "haproxy.cfg", "-f", "backend.cfg"), run(lbsync, "run", "-config", "lbsync.hcl"),
	} {
		if err := c.startOn(host, cmd); err != nil {
			l.stop()
			return nil, err
		}
		l.processes = append(l.processes, cmd)
	}
	return l, nil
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
		if time.Since(began) > limit || ctx.Err() != nil {
			return errors.Join(err, fmt.Errorf("HAProxy has %s/%s: %q", backend, server, line))
		}
	}
}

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
	process, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	web := serveHTTP(process, "good")
	defer func() { _ = web.Close() }()
	config, err := b.definitions(checks, fmt.Sprintf("http = \"http://%s/health\"\n    interval = \"10s\"", process.Addr()))
	if err != nil {
		return err
	}
	var memory, cpu [2]float64
	flags := [][]string{nil, {"-config-file=" + config}}
	err = each([]int{0, 1}, func(i int) error {
		c, err := b.services(1, flags[i]...)
		if err != nil {
			return err
		}
		b.sleep(settled)
		before, err1 := c.agents[0].cpu()
		b.sleep(period)
		after, err2 := c.agents[0].cpu()
		for range 5000 { // an agent without work has not collected garbage yet, which needs memory, too
			_, err = c.agents[0].rpc.Stats(b.ctx)
		}
		anon, err3 := c.agents[0].memory("RssAnon")
		c.stop()
		if err := errors.Join(err, err1, err2, err3); err != nil {
			return err
		}
		memory[i], cpu[i] = anon, (after-before).Seconds()/period.Seconds()
		return nil
	})
	if err != nil {
		return err
	}
	b.add(fmt.Sprintf("%d services with http checks every 10 s: share of a core", checks), "%", atMost(1), 100*(cpu[1]-cpu[0]))
	b.add("their memory", "MiB", atMost(5), (memory[1]-memory[0])/(1<<20))
	return nil
}

// serveTCP accepts the connections of checks, which would otherwise fill the kernel's queue.
func serveTCP(addr string) (net.Listener, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_ = conn.Close()
		}
	}()
	return l, nil
}

// serveHTTP starts a web server that answers with a text.
func serveHTTP(l net.Listener, text string) *http.Server {
	s := &http.Server{
		ReadHeaderTimeout: limit,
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
