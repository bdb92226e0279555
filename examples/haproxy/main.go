// Command haproxy shows how HAProxy follows the members without reloads and without failed requests.
// One member joins before its server is ready, one drains and returns, one leaves during requests, and
// one dies. Run it with `go run ./examples/haproxy` after `make build`.
package main

import (
	"context"
	"embed"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/internal/load"
)

//go:embed haproxy.cfg lbsync.hcl
var files embed.FS

func main() {
	harness.Main("haproxy", []string{"haproxy"}, func(ctx context.Context, shared *harness.Example) error {
		e := &example{Example: shared, webs: map[string]*harness.Service{}}
		return harness.Steps(ctx, e.StartLB, e.start, e.join, e.drain, e.leave, e.die, e.total)
	})
}

// example is the state that the steps share.
type example struct {
	*harness.Example
	addr string // of HAProxy
	webs map[string]*harness.Service
	load *load.Load
}

// start starts two members with a web server each, HAProxy, gossip-lbsync, and clients.
func (e *example) start(ctx context.Context) error {
	haproxy, err := harness.LookPath("haproxy")
	if err != nil {
		return err
	}
	if e.addr, err = loopback.FreeAddr(harness.Loopback(1)); err != nil {
		return err
	}
	replace := map[string]string{"127.0.0.1:8080": e.addr, "127.0.0.1:7373": e.LB.RPC, "/run/haproxy": e.Dir}
	if err := e.Unpack(files, replace); err != nil {
		return err
	}

	for _, name := range []string{"web-1", "web-2"} {
		if err := e.startMember(ctx, name); err != nil {
			return err
		}
		if err := e.webs[name].Open(); err != nil {
			return err
		}
		if err := e.LB.Sees(ctx, name, "alive"); err != nil {
			return err
		}
	}

	// HAProxy does not start without backend.cfg. So let gossip-lbsync write it first.
	if err := e.WriteFirst(ctx, "lbsync.hcl"); err != nil {
		return err
	}
	_, err = e.Start("haproxy", haproxy, "-W", "-S", e.Path("master.sock"), "-f", "haproxy.cfg", "-f", "backend.cfg")
	if err != nil {
		return err
	}
	if err := e.waitForServers(ctx, "web-1 UP, web-2 UP"); err != nil {
		return err
	}
	if err := e.Follow(ctx, "lbsync.hcl"); err != nil {
		return err
	}

	e.load = harness.StartLoad(e.addr, 4, 10*time.Millisecond)
	e.Say("There are two members. Clients send requests all the time.")
	return e.waitForAnswers(ctx, "web-1", "web-2")
}

// startMember starts an agent that announces a web server, which does not listen yet.
func (e *example) startMember(ctx context.Context, name string) error {
	pages := http.NewServeMux()
	pages.Handle("/", harness.Web(name))
	pages.HandleFunc("/slow", func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(2 * time.Second) // a slow page
		fmt.Fprintln(w, name)
	})
	web, err := harness.NewService(name, pages)
	if err != nil {
		return err
	}
	e.webs[name] = web
	return e.Join(ctx, name, web.Tag("web"))
}

// join starts a member whose web server starts a second after its agent.
func (e *example) join(ctx context.Context) error {
	e.Say("\nweb-3 joins before its web server is ready.")
	if err := e.startMember(ctx, "web-3"); err != nil {
		return err
	}
	if err := e.waitForServers(ctx, "web-1 UP, web-2 UP, web-3 DOWN"); err != nil {
		return err
	}
	if err := e.waitForAnswers(ctx, "web-1", "web-2"); err != nil {
		return err
	}
	e.Say("Its web server is ready now.")
	if err := e.webs["web-3"].Open(); err != nil {
		return err
	}
	return e.waitForAnswers(ctx, "web-1", "web-2", "web-3")
}

// drain drains a member with its tag, and ends the drain.
func (e *example) drain(ctx context.Context) error {
	tag := fmt.Sprintf("svc:web=%d", harness.Port(e.webs["web-2"].Addr))
	e.Say("\n$ gossip tags -set %s,drain    # on web-2", tag)
	if _, err := e.Agents["web-2"].Must(ctx, "tags", "-set", tag+",drain"); err != nil {
		return err
	}
	if err := e.waitForAnswers(ctx, "web-1", "web-3"); err != nil {
		return err
	}
	e.Say("$ gossip tags -set %s", tag)
	if _, err := e.Agents["web-2"].Must(ctx, "tags", "-set", tag); err != nil {
		return err
	}
	return e.waitForAnswers(ctx, "web-1", "web-2", "web-3")
}

// leave lets a member leave during requests that take two seconds, and stops its web server when
// HAProxy has deleted it.
func (e *example) leave(ctx context.Context) error {
	const requests = 9
	var wg sync.WaitGroup
	bodies := make([]string, requests)
	errs := make([]error, requests)
	for i := range requests {
		wg.Go(func() { bodies[i], errs[i] = harness.GetPath(ctx, e.addr, "/slow") })
	}

	e.Say("\n$ gossip leave    # on web-1, during %d requests that take 2s", requests)
	if _, err := e.Agents["web-1"].Must(ctx, "leave"); err != nil {
		return err
	}
	if err := e.waitForServers(ctx, "web-2 UP, web-3 UP"); err != nil {
		return err
	}
	if err := e.webs["web-1"].Stop(ctx); err != nil {
		return err
	}

	wg.Wait()
	finished := 0
	for i := range requests {
		if errs[i] != nil {
			return fmt.Errorf("a running request: %w", errs[i])
		}
		if bodies[i] == "web-1" {
			finished++
		}
	}
	e.Say("All were answered, %d of them by web-1.", finished)
	return e.waitForAnswers(ctx, "web-2", "web-3")
}

// die kills a member and its web server.
func (e *example) die(ctx context.Context) error {
	e.Say("\nweb-3 dies.")
	e.webs["web-3"].Kill()
	e.Agents["web-3"].Kill()
	if err := e.waitForServers(ctx, "web-2 UP, web-3 DOWN"); err != nil { // by HAProxy's own check
		return err
	}
	if err := e.waitForAnswers(ctx, "web-2"); err != nil {
		return err
	}

	if err := e.LB.Sees(ctx, "web-3", "failed"); err != nil {
		return err
	}
	e.Say("Gossip marks it as failed.")
	return e.waitForServers(ctx, "web-2 UP")
}

// total stops the clients and prints their results.
func (e *example) total(context.Context) error {
	failures := e.load.Stop().Failures
	reloads, err := harness.HAProxyReloads(e.Path("master.sock"))
	if err != nil {
		return err
	}
	e.Say("\n%d requests, %d failed, %d reloads.", e.load.Total(), len(failures), reloads)
	if len(failures) > 0 || reloads > 0 {
		return fmt.Errorf("want no failed requests and no reloads; failures: %v", failures)
	}
	return nil
}

// waitForServers waits until HAProxy has exactly these servers.
func (e *example) waitForServers(ctx context.Context, want string) error {
	err := harness.Eventually(ctx, func() error {
		servers, err := harness.HAProxyServers(e.Path("admin.sock"), "web")
		if err != nil {
			return err
		}
		var list []string
		for _, name := range slices.Sorted(maps.Keys(servers)) {
			list = append(list, name+" "+servers[name])
		}
		if got := strings.Join(list, ", "); got != want {
			return fmt.Errorf("HAProxy has %s, not yet %s", got, want)
		}
		return nil
	})
	if err == nil {
		e.Say("HAProxy has %s.", want)
	}
	return err
}

// waitForAnswers waits until the clients get answers from exactly these members.
func (e *example) waitForAnswers(ctx context.Context, names ...string) error {
	return e.Answered(ctx, e.load, names...)
}
