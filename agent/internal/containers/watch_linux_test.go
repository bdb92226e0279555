package containers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/docker"
)

const (
	passing      = "shop passing"
	stopped      = "shop critical (container: the container has got a stop signal)"
	processEnded = "shop critical (process: the process has ended)"
)

// withShop returns a host with one passing container.
func withShop(t *testing.T, change func(*host)) (*host, *fakeContainer) {
	t.Parallel()
	h := newHost(t, change)
	c := h.run("shop", "NAME=shop")
	h.await(passing)
	return h, c
}

func TestLifeOfAContainer(t *testing.T) {
	h, c := withShop(t, nil)
	h.change(c, "kill 1", nil)
	h.awaitRequests("events", 3)
	h.is(passing)

	h.change(c, "pause", func() { c.State.Status = "paused" })
	h.await("shop critical (container: the container is paused)")
	h.change(c, "unpause", func() { c.State.Status = "running" })
	h.await(passing)
	h.change(c, "health_status: unhealthy", func() { c.State.Health.Status = "unhealthy" })
	h.await("shop critical (container: the HEALTHCHECK fails)")
	h.change(c, "health_status: healthy", func() { c.State.Health.Status = "healthy" })
	h.await(passing)

	// Traffic ends while the process still runs, and a new watcher knows that too.
	h.change(c, "kill 15", nil)
	h.await(stopped)
	h.stopWatcher()
	h.startWatcher()
	h.is(stopped)

	// Docker's few past events are lost, and the agent restarts.
	h.locked(func() { h.events = nil })
	h.stopAgent()
	h.startAgent()
	h.awaitRequests("events", 10)
	h.is(stopped)

	h.exit(c, 143)
	h.awaitRequests("events", 3)
	h.is(stopped)
	h.remove(c)
	h.await("")
}

func TestNewProcessMustPassItsOwnCheck(t *testing.T) {
	t.Parallel()
	h := newHost(t, nil)
	c := h.run("shop", "NAME=shop", "CHECK_INTERVAL=1h")
	h.await(passing)

	// The same port, but the new process does not listen yet.
	h.stop(c)
	c.listener.Close()
	h.startOn(c, c.listener)
	h.await("shop critical (Service 'shop' check: TCP connect *")
}

func TestOnlyCrashesCauseDamping(t *testing.T) {
	for name, tt := range map[string]struct {
		end  func(*host, *fakeContainer)
		want string
	}{
		"restarts":     {func(h *host, c *fakeContainer) { h.change(c, "kill 15", nil); h.await(stopped); h.exit(c, 0) }, passing},
		"a crash loop": {func(h *host, c *fakeContainer) { h.exit(c, 1); h.await("*exited with code 1)") }, "shop passing, flapping"},
	} {
		t.Run(name, func(t *testing.T) {
			h, c := withShop(t, nil)
			for range 3 {
				tt.end(h, c)
				h.start(c)
				h.awaitPort(c, passing+"*")
			}
			h.await(tt.want)
		})
	}
}

func TestCrashBeforeTheFirstInspection(t *testing.T) {
	t.Parallel()
	h := newHost(t, nil)
	h.locked(func() { h.dropEvents = true })
	c := h.run("shop", "NAME=shop")
	h.locked(func() { h.dropEvents = false })
	h.exit(c, 2)
	h.await("shop critical (container: the container has exited with code 2)")
	h.start(c)
	h.awaitPort(c, passing)
}

// In each case the port stays open, so the check of the port keeps passing.
func TestPortIsTakenOver(t *testing.T) {
	t.Run("with a stopped watcher", func(t *testing.T) {
		h, c := withShop(t, nil)
		h.stopWatcher()
		c.endProcess()
		h.await(processEnded)
	})
	t.Run("after a restart of the agent", func(t *testing.T) {
		h, c := withShop(t, nil)
		h.stopWatcher()
		h.stopAgent()
		h.startAgent()
		h.is(passing)
		c.endProcess()
		h.await(processEnded)
	})
	t.Run("during a restart of the agent", func(t *testing.T) {
		h, c := withShop(t, nil)
		h.stopWatcher()
		h.stopAgent()
		c.endProcess()
		h.startAgent()
		h.is(processEnded)
	})
	t.Run("after a power cut", func(t *testing.T) {
		h, _ := withShop(t, nil)
		h.stopWatcher()
		h.stopAgent()

		// A process of the new boot has the same PID and start time.
		boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
		h.must(err)
		path := filepath.Join(h.dataDir, "web-1", "services.json")
		saved, err := os.ReadFile(path)
		h.must(err)
		h.must(os.WriteFile(path, []byte(strings.ReplaceAll(string(saved), strings.TrimSpace(string(boot)), "earlier")), 0o600))
		h.startAgent()
		h.is(processEnded)
	})
	t.Run("while Docker reports the container as running", func(t *testing.T) {
		h, c := withShop(t, nil)
		c.endProcess()
		h.change(c, "unpause", nil)
		h.await("shop critical (container: the container has exited)")
	})
}

func TestListRepairsMissedEvents(t *testing.T) {
	h, c := withShop(t, func(h *host) {
		h.dropEvents = true
		h.timing.list = 50 * time.Millisecond
	})
	h.locked(func() { c.State.Health.Status = "unhealthy" })
	h.await("*HEALTHCHECK fails)")
	h.locked(func() { c.State.Health.Status = "healthy" })
	h.await(passing)

	c.endProcess()
	h.start(c)
	h.awaitPort(c, passing)
	h.remove(c)
	h.await("")
}

func TestRestartOfDocker(t *testing.T) {
	t.Run("with live-restore", func(t *testing.T) {
		h, c := withShop(t, nil)
		h.change(c, "health_status: healthy", func() { c.State.Health.Status = "healthy" })
		h.awaitRequests("events", 3)
		h.setStopped(true)
		h.awaitRequests("refused", 2)
		h.is(passing)

		h.locked(func() { c.State.Health.Status = "starting" })
		h.setStopped(false)
		h.awaitRequests("events", 4)
		h.is(passing)
	})
	t.Run("without it", func(t *testing.T) {
		h, c := withShop(t, nil)
		h.setStopped(true)
		h.exit(c, 0)
		h.await(processEnded)

		// A watcher that starts meanwhile changes nothing.
		h.stopWatcher()
		h.startWatcher()
		h.is(processEnded)
		h.start(c)
		h.setStopped(false)
		h.awaitPort(c, passing)
	})
}

func TestWatcherRepairsTheAgent(t *testing.T) {
	h, _ := withShop(t, nil)
	h.must(h.client.ServiceDeregister(t.Context(), "docker:shop:80"))
	h.await(passing)

	h.stopAgent()
	h.dataDir += "-new"
	h.startAgent()
	h.await(passing)
}

func TestOneContainerHarmsNoOther(t *testing.T) {
	t.Parallel()
	h := newHost(t, func(h *host) {
		h.configure = func(cfg *agent.Config) { cfg.EnableScriptChecks = true }
	})
	hanging := h.create("hanging", "NAME=hanging")
	h.locked(func() { hanging.fails = true })
	h.start(hanging)
	h.run("huge", "NAME=huge", "TAGS="+strings.Repeat("x", 510<<10))
	h.run("image", "NAME=of-the-image")
	h.run("plain")
	h.run("script", "NAME=script", "CHECK_SCRIPT=true")
	h.run("shop", "NAME=shop")
	const others = "huge critical (container: the agent has rejected the instance: the service has *); " +
		"script critical (container: the label SERVICE_CHECK_SCRIPT is refused: *); shop passing"
	h.await(others)

	rows, err := Explain(t.Context(), h.client, h.dial)
	h.must(err)
	var got []string
	for _, row := range rows {
		got = append(got, row.Container+" "+row.Status+" "+row.Reason)
	}
	want := "hanging unregistered cannot inspect *; huge critical *; image skipped it has no label SERVICE_NAME of its own*; " +
		"plain skipped it has no label SERVICE_NAME; script critical *CHECK_SCRIPT*; shop passing "
	if !matches(strings.Join(got, "; "), want) {
		t.Errorf("got %q", got)
	}

	h.awaitFailure("*cannot inspect the container hanging: *")

	h.locked(func() { hanging.fails = false })
	h.await("hanging passing; " + others)
	h.awaitFailure("")
}

func TestFilesWinOverLabels(t *testing.T) {
	t.Parallel()
	h := newHost(t, func(h *host) {
		h.configure = func(cfg *agent.Config) {
			cfg.Services = []definition.Service{{Name: "db", Port: 5432}}
			cfg.Services[0].Complete()
		}
	})
	h.run("db", "NAME=db")
	h.run("shop", "NAME=shop")
	h.await("db passing; shop passing")
	rows, err := Explain(t.Context(), h.client, h.dial)
	if err != nil || rows[0].Status != StatusSkipped || !strings.Contains(rows[0].Reason, "configuration file") {
		t.Errorf("got %+v, %v", rows, err)
	}
}

// With two instances for one port, a drain of either would have no effect.
func TestRegistrationOfTheSamePortWinsOverLabels(t *testing.T) {
	h, c := withShop(t, nil)
	register := func(id string, port uint16) {
		text := fmt.Appendf(nil, `{"id": %q, "name": "shop", "port": %d}`, id, port)
		_, err := h.client.ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: text})
		h.must(err)
	}
	register("beside", 1)
	register("same", c.port())
	h.await("beside passing; same passing")

	h.must(h.client.ServiceDeregister(t.Context(), "same"))
	h.await("beside passing; " + passing)
}

func TestDrainSurvivesComposeUp(t *testing.T) {
	h, c := withShop(t, nil)
	h.must(h.client.ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{ID: "docker:shop:80", On: true, Drain: true}))
	c = h.recreate(c, func() { h.await("*has not started)") }, "NAME=shop", "TAGS=v2")
	h.awaitPort(c, "shop passing, drain")
	if tags := h.services()[0].Tags; !slices.Equal(tags, []string{"v2"}) {
		t.Errorf("the tags are %q", tags)
	}
}

func TestUpdate(t *testing.T) {
	h, c := withShop(t, nil)
	h.must(h.update("shop", 0, func() {}))
	h.is(passing)

	h.must(h.update("shop", 0, func() { c = h.recreate(c, func() {}, "NAME=shop") }))
	h.is(passing)
	if h.services()[0].Port != c.port() {
		t.Error("the update has ended before the new container was registered")
	}

	var second *fakeContainer
	h.must(h.update("shop", 0, func() { second = h.run("shop-2", "NAME=shop") }))
	h.await("shop-2 passing; shop passing")
	h.must(h.update("shop", 0, func() {
		h.stop(second)
		h.remove(second)
	}))
	h.is(passing)

	err := h.update("shop", 100*time.Millisecond, func() {
		h.remove(c)
		h.await("")
	})
	if err == nil || !strings.Contains(err.Error(), "it was deregistered") {
		t.Errorf("without a container: got %v", err)
	}
}

func TestWithdraw(t *testing.T) {
	t.Parallel()
	h := newHost(t, func(h *host) { h.run("shop", "NAME=shop") })
	h.stopWatcher()
	_, err := h.client.ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: []byte(`{"name":"docker:own"}`)})
	h.must(err)
	h.await("own passing; shop passing")

	done := make(chan error)
	go func() {
		ids, err := Withdraw(t.Context(), h.client, false)
		if !slices.Equal(ids, []string{"docker:shop:80"}) {
			err = errors.Join(err, fmt.Errorf("deregistered %q", ids))
		}
		done <- err
	}()
	h.await("own passing; shop passing, drain")
	h.must(<-done)
	h.is("own passing")
}

func TestWrongSetUpEndsTheWatcher(t *testing.T) {
	t.Parallel()
	h := newHost(t, nil)
	cfg := Config{
		Agent:  client.Config{Addr: h.agent.Load().RPCAddr()},
		Docker: func(context.Context) (net.Conn, error) { return nil, docker.ErrRemote },
		Log:    hclog.NewNullLogger(),
		Ready:  func() { t.Error("the watcher is ready") },
	}
	if err := Watch(t.Context(), cfg); !errors.Is(err, docker.ErrRemote) {
		t.Errorf("with a remote Docker: got %v", err)
	}
	cfg.Agent.Addr = "unix://" + filepath.Join(t.TempDir(), "none")
	if err := Watch(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "cannot connect to the agent") {
		t.Errorf("without an agent: got %v", err)
	}
}

func TestEventInspectsOnlyItsContainer(t *testing.T) {
	t.Parallel()
	var c *fakeContainer
	h := newHost(t, func(h *host) {
		for n := range 5 {
			c = h.run(fmt.Sprint("shop-", n), "NAME=shop")
		}
	})
	expect := func(what string, inspections int, do func()) {
		t.Helper()
		h.awaitRequests("events", 3)
		before := h.counts()
		do()
		h.awaitRequests("events", 5)
		after := h.counts()
		if after["inspect"]-before["inspect"] != inspections || after["list"] != 1 || after["image"] != before["image"] {
			t.Errorf("%s: the requests went from %v to %v", what, before, after)
		}
	}
	expect("idle", 0, func() {})
	expect("a container without labels", 0, func() { h.run("plain") })
	expect("a stop signal", 0, func() { h.change(c, "kill 15", nil) })
	expect("an exit", 1, func() { h.exit(c, 0) })
	expect("a removal", 0, func() { h.remove(c) })
	expect("a new container", 1, func() { h.run("new", "NAME=shop") })
}
