// Command configuration shows how a change of a configuration file reaches all hosts, also one that is
// down, and how to verify it. A mistake stops no host. Run it with `go run ./examples/configuration` after
// `make build`.
package main

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

//go:embed lbsync.hcl haproxy.cfg.tmpl verify
var files embed.FS

func main() {
	harness.Main("configuration", []string{"haproxy"}, func(ctx context.Context, shared *harness.Example) error {
		e := &example{Example: shared}
		return harness.Steps(ctx, e.start, e.change, e.absence, e.mistake)
	})
}

// example is the state that the steps share.
type example struct {
	*harness.Example
	hosts []*host
}

// host is a host with an agent, HAProxy and gossip-lbsync.
type host struct {
	name, dir        string // dir has its configuration
	gossip, rpc, web string // addresses of the agent and of HAProxy
	agent            *harness.Agent
	haproxy, sync    *harness.Process
}

// start starts three hosts, each with an agent, HAProxy and gossip-lbsync, and waits until all of
// them answer with the release v1.
func (e *example) start(ctx context.Context) error {
	for _, name := range []string{"web-1", "web-2", "web-3"} {
		h := &host{name: name, dir: e.Path(name)}
		for _, addr := range []*string{&h.gossip, &h.rpc, &h.web} {
			var err error
			if *addr, err = loopback.FreeAddr(harness.Loopback(1)); err != nil {
				return err
			}
		}

		e.hosts = append(e.hosts, h)
		if err := e.configure(h); err != nil {
			return err
		}
		if err := e.startAgent(ctx, h); err != nil {
			return err
		}
	}

	if err := e.run(ctx, "kv", "put", "web/release", "v1"); err != nil {
		return err
	}
	for _, h := range e.hosts {
		// HAProxy does not start without its file. So write it first.
		if err := e.WriteFirst(ctx, h.dir+"/lbsync.hcl"); err != nil {
			return err
		}
		if err := e.startHAProxy(h); err != nil {
			return err
		}
	}

	// HAProxy may already answer while gossip-lbsync is still starting, so wait for both.
	for _, h := range e.hosts {
		if err := e.InSync(ctx, h.dir+"/lbsync.hcl"); err != nil {
			return err
		}
	}
	return e.waitForRelease(ctx, "v1")
}

// configure writes the files of a host, with its own paths and addresses.
func (e *example) configure(h *host) error {
	replace := strings.NewReplacer(
		"/etc/gossip", h.dir,
		"/etc/haproxy", h.dir,
		"/run", h.dir,
		"/var/lib/gossip-lbsync", h.dir+"/state",
		"127.0.0.1:7373", h.rpc,
		"127.0.0.1:8080", h.web,
		"\nsudo gossip-lbsync", "\n"+e.Program("gossip-lbsync"),
	)

	for _, name := range []string{"lbsync.hcl", "haproxy.cfg.tmpl", "verify"} {
		text, err := files.ReadFile(name)
		if err != nil {
			return err
		}
		if _, err := e.Write(h.name+"/"+name, replace.Replace(string(text))); err != nil {
			return err
		}
	}
	return nil
}

func (e *example) startAgent(ctx context.Context, h *host) (err error) {
	h.agent, err = e.StartAgent(ctx, harness.AgentConfig{
		Name:   h.name,
		Gossip: h.gossip,
		RPC:    h.rpc,
		Args: []string{
			"-retry-join=" + e.hosts[0].gossip, "-event-handler=entry:web/=sh " + h.dir + "/verify",
		},
	})
	return err
}

// startHAProxy starts HAProxy and gossip-lbsync on a host.
func (e *example) startHAProxy(h *host) error {
	program, err := harness.LookPath("haproxy")
	if err != nil {
		return err
	}

	h.haproxy, err = e.Start(h.name+"-haproxy", program, "-W", "-p", h.dir+"/haproxy.pid", "-f", h.dir+"/haproxy.cfg")
	if err != nil {
		return err
	}
	h.sync, err = e.Start(h.name+"-lbsync", "gossip-lbsync", "run", "-config", h.dir+"/lbsync.hcl")
	return err
}

// change changes an entry. All hosts get the new configuration.
func (e *example) change(ctx context.Context) error {
	if err := e.run(ctx, "kv", "put", "-wait=30s", "web/release", "v2"); err != nil {
		return err
	}
	return e.waitForRelease(ctx, "v2")
}

// absence changes the entry web/release while one host is down, and shows that this host gets the
// new value soon after it returns.
func (e *example) absence(ctx context.Context) error {
	down := e.hosts[2]
	e.Say("\n%s is down.", down.name)
	for _, p := range []*harness.Process{down.sync, down.haproxy, down.agent.Process} {
		p.Kill()
	}
	if err := e.hosts[0].agent.Sees(ctx, down.name, "failed"); err != nil {
		return err
	}

	if err := e.run(ctx, "kv", "put", "-wait=30s", "web/release", "v3"); err != nil {
		return err
	}

	e.Say("\n%s returns.", down.name)
	if err := e.startAgent(ctx, down); err != nil {
		return err
	}
	if err := e.startHAProxy(down); err != nil {
		return err
	}
	if err := e.waitForRelease(ctx, "v3"); err != nil {
		return err
	}
	return e.run(ctx, "kv", "verify")
}

// mistake writes a value that HAProxy rejects. All hosts keep their configuration, and say why.
func (e *example) mistake(ctx context.Context) error {
	err := e.run(ctx, "kv", "put", "-wait=5s", "web/timeout", "soon")
	if err == nil {
		return errors.New("a wrong value is accepted")
	}
	if !errors.Is(err, errFailed) {
		return err
	}

	if err := e.waitForRelease(ctx, "v3"); err != nil {
		return err
	}
	return e.run(ctx, "kv", "put", "-wait=30s", "web/timeout", "10s")
}

var errFailed = errors.New("the command failed")

// run runs a gossip command on the first host, and prints it with its output. An exit code other
// than 0 is errFailed.
func (e *example) run(ctx context.Context, args ...string) error {
	e.Say("\n$ gossip %s", strings.Join(args, " "))
	r, err := e.hosts[0].agent.Command(ctx, args[0], args[1:]...)
	e.Say("%s", strings.TrimSpace(r.Stdout+r.Stderr))
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("%w: exit code %d", errFailed, r.Code)
	}
	return err
}

// waitForRelease waits until HAProxy answers with a release on all hosts.
func (e *example) waitForRelease(ctx context.Context, release string) error {
	for _, h := range e.hosts {
		err := harness.Eventually(ctx, func() error {
			got, err := harness.Get(ctx, h.web)
			if err == nil && got != release {
				err = fmt.Errorf("%s answers with %q, not yet with %q", h.name, got, release)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	e.Say("HAProxy answers with %s on all hosts.", release)
	return nil
}
