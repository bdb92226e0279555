// Package containers publishes the containers of this host by their labels. The watcher runs beside the
// agent, in its own process, because only it may use Docker. Package desired has the rules.
//
// The agent has all lasting state of the watcher. If the watcher or Docker fails, the registrations
// stay as they are, and the agent itself still notices the end of a container's process.
package containers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/system/docker"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// timing has the intervals of the watcher.
type timing struct {
	// poll is the length of a request for events, and the pause after a failure.
	poll time.Duration
	// report repeats the states, because an update waits for a new report.
	report time.Duration
	// list compares the whole lists of Docker and of the agent; retry does that after a failed request.
	list, retry time.Duration
	// settle is how long a passing state waits for the inspections and registrations of other containers.
	settle time.Duration
}

var defaultTiming = timing{
	poll:   time.Second,
	report: 2 * time.Second,
	list:   30 * time.Second,
	retry:  5 * time.Second,
	settle: time.Second,
}

// eventQueue is how many events wait while the watcher is busy. Further ones wait in the socket.
const eventQueue = 256

// errDocker is in each error of Docker.
var errDocker = errors.New("cannot read the containers")

// Config sets up Watch.
type Config struct {
	Agent  client.Config
	Docker docker.Dial
	Log    hclog.Logger
	// Ready is called once, after the first comparison, or after Docker has failed to answer it.
	Ready func()
}

// LocalDocker connects to the Docker of this host, and never starts it. It is safe for concurrent use.
func LocalDocker() docker.Dial {
	daemon := docker.NewDaemon(func(ctx context.Context, args ...string) (string, error) {
		out, err := exec.CommandContext(ctx, args[0], args[1:]...).Output()
		return string(out), err
	})

	var mu sync.Mutex
	return func(ctx context.Context) (net.Conn, error) {
		mu.Lock()
		defer mu.Unlock()
		return daemon.DialLocal(ctx)
	}
}

// Watch keeps the registrations of the agent equal to the containers until ctx ends. It returns an error
// only before Config.Ready, for a wrong set-up. Later, it waits until the agent or Docker is back.
func Watch(ctx context.Context, cfg Config) error { return watch(ctx, cfg, defaultTiming) }

type watcher struct {
	cfg           Config
	timing        timing
	started       time.Time
	ready         bool
	loggedFailure string

	inventory *inventory
	inspector *inspector

	// These last for one connection to the agent.
	member    netip.Addr
	registrar *registrar
}

func newWatcher(cfg Config, t timing) *watcher {
	return &watcher{cfg: cfg, timing: t, started: time.Now(), inventory: newInventory(), inspector: newInspector(cfg.Docker)}
}

func watch(ctx context.Context, cfg Config, t timing) error {
	w := newWatcher(cfg, t)
	for {
		err := w.serveAgent(ctx)
		if !w.ready && ctx.Err() == nil {
			return err
		}
		if stopped := w.pause(ctx, err); stopped {
			return nil
		}
	}
}

// pause logs a failure, unless it repeats the last one, and waits for the next attempt.
func (w *watcher) pause(ctx context.Context, failure error) (stopped bool) {
	if ctx.Err() == nil && failure.Error() != w.loggedFailure {
		w.loggedFailure = failure.Error()
		w.cfg.Log.Warn("waiting; the instances stay as they are", "err", failure)
	}
	return life.Sleep(ctx, w.timing.poll) != nil
}

func (w *watcher) setReady() {
	if !w.ready {
		w.ready = true
		w.cfg.Ready()
	}
}

// serveAgent connects to the agent, and returns the error that ends that connection.
func (w *watcher) serveAgent(ctx context.Context) error {
	agent, err := client.Dial(ctx, w.cfg.Agent)
	if err != nil {
		return fmt.Errorf("cannot connect to the agent: %w", err)
	}
	defer func() { _ = agent.Close() }()
	if err := CheckAgent(ctx, agent); err != nil {
		return err
	}
	if w.member, err = memberAddress(ctx, agent); err != nil {
		return err
	}

	// The instances depend on the address and the registrations of the agent, which may be new.
	w.inventory.forgetInspections()
	w.registrar = newRegistrar(agent, w.cfg.Log, w.started)
	for {
		failure := w.followDocker(ctx)
		wrongSetUp := !w.ready && errors.Is(failure, docker.ErrRemote)
		if wrongSetUp || !errors.Is(failure, errDocker) {
			return failure
		}

		if err := w.registrar.reportAll(ctx, nil, failure.Error()); err != nil {
			return err
		}
		w.setReady()
		if stopped := w.pause(ctx, failure); stopped {
			return failure
		}
	}
}

// followDocker follows the containers until Docker's events or the agent fail.
func (w *watcher) followDocker(ctx context.Context) error {
	source := docker.NewClient(w.cfg.Docker)
	defer source.Close()
	defer w.inspector.docker.Close()
	if err := source.Connect(ctx); err != nil {
		return fmt.Errorf("%w: %w", errDocker, err)
	}

	// Only Docker's latest events show which containers are stopping.
	f := newFollower(w)
	began := time.Now()
	if err := readEvents(ctx, source, time.Unix(1, 0), began, func(e event) { w.inventory.noteSignal(e) }); err != nil {
		return fmt.Errorf("%w: %w", errDocker, err)
	}

	ctx, stop := context.WithCancelCause(ctx)
	defer f.requests.Wait()
	defer stop(nil)
	events := make(chan event, eventQueue)
	f.requests.Go(func() {
		stop(fmt.Errorf("%w: %w", errDocker, streamEvents(ctx, source, began, w.timing.poll, events)))
	})

	err := f.run(ctx, events)
	if ctx.Err() != nil {
		return context.Cause(ctx) // it has interrupted the request that failed
	}
	return err
}
