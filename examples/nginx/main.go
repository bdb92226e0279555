// Command nginx shows how nginx follows the members with few reloads and without failed requests. Four
// members join at the same time, one leaves, one dies, and an error in nginx.conf does not affect
// traffic. Run it with `go run ./examples/nginx` after `make build`.
package main

import (
	"context"
	"embed"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/internal/load"
)

//go:embed nginx.conf lbsync.hcl
var files embed.FS

func main() {
	harness.Main("nginx", []string{"nginx"}, func(ctx context.Context, shared *harness.Example) error {
		e := &example{Example: shared, webs: map[string]*harness.Service{}}
		return harness.Steps(ctx, e.StartLB, e.start, e.join, e.leave, e.die, e.mistake, e.total)
	})
}

// example is the state that the steps share.
type example struct {
	*harness.Example
	addr string // of nginx
	webs map[string]*harness.Service
	load *load.Load
}

// start starts a member with a web server, nginx, gossip-lbsync, and clients.
func (e *example) start(ctx context.Context) error {
	nginx, err := harness.LookPath("nginx")
	if err != nil {
		return err
	}
	if e.addr, err = loopback.FreeAddr(harness.Loopback(1)); err != nil {
		return err
	}
	if err := e.Unpack(files, map[string]string{"127.0.0.1:8080": e.addr, "127.0.0.1:7373": e.LB.RPC}); err != nil {
		return err
	}

	if err := e.startMember(ctx, "web-1"); err != nil {
		return err
	}
	if err := e.LB.Sees(ctx, "web-1", "alive"); err != nil {
		return err
	}

	// nginx does not start without upstream.conf. So let gossip-lbsync write it first.
	if err := e.WriteFirst(ctx, "lbsync.hcl"); err != nil {
		return err
	}
	if _, err := e.Start("nginx", nginx, "-p", e.Dir, "-c", "nginx.conf"); err != nil {
		return err
	}
	err = harness.Eventually(ctx, func() error {
		_, err := harness.Get(ctx, e.addr)
		return err
	})
	if err != nil {
		return err
	}
	if err := e.Follow(ctx, "lbsync.hcl"); err != nil {
		return err
	}

	e.load = harness.StartLoad(e.addr, 4, 10*time.Millisecond)
	e.Say("There is one member. Clients send requests all the time.")
	return e.waitForAnswers(ctx, "web-1")
}

// startMember starts a web server and an agent that announces it.
func (e *example) startMember(ctx context.Context, name string) error {
	web, err := harness.NewService(name, nil)
	if err != nil {
		return err
	}
	if err := web.Open(); err != nil {
		return err
	}
	e.webs[name] = web
	return e.Join(ctx, name, web.Tag("web"))
}

// join starts four members at the same time. They may cause at most two reloads.
func (e *example) join(ctx context.Context) error {
	e.Say("\nFour members join.")
	before, err := e.reloads()
	if err != nil {
		return err
	}

	for _, name := range []string{"web-2", "web-3", "web-4", "web-5"} {
		if err := e.startMember(ctx, name); err != nil {
			return err
		}
	}
	if err := e.waitForAnswers(ctx, "web-1", "web-2", "web-3", "web-4", "web-5"); err != nil {
		return err
	}

	after, err := e.reloads()
	e.Say("Reloads: %d.", after-before)
	if err == nil && after-before > 2 {
		err = fmt.Errorf("%d reloads for four members that joined at once", after-before)
	}
	return err
}

// leave lets a member leave, and stops its web server when nginx does not use it any more.
func (e *example) leave(ctx context.Context) error {
	e.Say("\n$ gossip leave    # on web-5")
	if _, err := e.Agents["web-5"].Must(ctx, "leave"); err != nil {
		return err
	}
	if err := e.waitForAnswers(ctx, "web-1", "web-2", "web-3", "web-4"); err != nil {
		return err
	}
	return e.webs["web-5"].Stop(ctx)
}

// die kills a member and its web server.
func (e *example) die(ctx context.Context) error {
	e.Say("\nweb-4 dies.")
	e.webs["web-4"].Kill()
	e.Agents["web-4"].Kill()
	if err := e.waitForAnswers(ctx, "web-1", "web-2", "web-3"); err != nil {
		return err
	}
	if err := e.LB.Sees(ctx, "web-4", "failed"); err != nil {
		return err
	}
	return e.waitForRemoval(ctx, e.webs["web-4"].Addr)
}

// mistake adds an error to nginx.conf while a member joins, and fixes it.
func (e *example) mistake(ctx context.Context) error {
	e.Say("\nnginx.conf gets an error, and web-6 joins.")
	good, err := os.ReadFile(e.Path("nginx.conf"))
	if err != nil {
		return err
	}
	if _, err := e.Write("nginx.conf", string(good)+"nonsense;\n"); err != nil {
		return err
	}
	if err := e.startMember(ctx, "web-6"); err != nil {
		return err
	}

	err = harness.Eventually(ctx, func() error {
		r, err := e.Run(ctx, nil, "gossip-lbsync", "status", "-config", "lbsync.hcl")
		if err == nil && !strings.Contains(r.Stdout, "nonsense") {
			err = fmt.Errorf("gossip-lbsync does not report the error: %s", r.Stdout)
		}
		return err
	})
	if err != nil {
		return err
	}
	e.Say("gossip-lbsync reports the error, and nginx keeps its servers.")
	if err := e.waitForAnswers(ctx, "web-1", "web-2", "web-3"); err != nil {
		return err
	}

	e.Say("The error is fixed.")
	if _, err := e.Write("nginx.conf", string(good)); err != nil {
		return err
	}
	return e.waitForAnswers(ctx, "web-1", "web-2", "web-3", "web-6")
}

// total stops the clients and prints their results.
func (e *example) total(context.Context) error {
	failures := e.load.Stop().Failures
	reloads, err := e.reloads()
	if err != nil {
		return err
	}
	e.Say("\n%d requests, %d failed, %d reloads.", e.load.Total(), len(failures), reloads)
	if len(failures) > 0 {
		return fmt.Errorf("requests failed: %v", failures)
	}
	return nil
}

// reloads counts the reloads in nginx's log.
func (e *example) reloads() (int, error) {
	return harness.NginxReloads(e.Path("nginx-error.log"))
}

// waitForRemoval waits until an address is not in nginx's upstream.
func (e *example) waitForRemoval(ctx context.Context, addr string) error {
	return harness.Eventually(ctx, func() error {
		text, err := os.ReadFile(e.Path("upstream.conf"))
		if err == nil && strings.Contains(string(text), addr) {
			err = fmt.Errorf("%s is among the servers: true, not yet false", addr)
		}
		return err
	})
}

// waitForAnswers waits until the clients get answers from exactly these members.
func (e *example) waitForAnswers(ctx context.Context, names ...string) error {
	return e.Answered(ctx, e.load, names...)
}
