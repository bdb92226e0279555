// Package containers publishes the containers of this host by their labels. The watcher runs beside the
// agent, in its own process, because only it may use Docker. Package desired has the rules.
//
// The registrations of the agent are the watcher's only lasting state. If the watcher or Docker fails,
// they stay as they are, and the agent itself still notices the end of a container's process.
package containers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/containers/desired"
	"github.com/gossip/gossip/agent/internal/system/docker"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// timing has the intervals of the watcher.
type timing struct {
	// poll is the length of a request for events, and the pause after a failure.
	poll time.Duration
	// report repeats the states, because an update waits for a new report.
	report time.Duration
	// list compares the whole lists of Docker and of the agent; retry does that after a failed inspection.
	list, retry time.Duration
}

var defaultTiming = timing{poll: time.Second, report: 2 * time.Second, list: 30 * time.Second, retry: 5 * time.Second}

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

// LocalDocker connects to the Docker of this host, and never starts it.
func LocalDocker() docker.Dial {
	return docker.NewDaemon(func(ctx context.Context, args ...string) (string, error) {
		out, err := exec.CommandContext(ctx, args[0], args[1:]...).Output()
		return string(out), err
	}).DialLocal
}

// Watch keeps the registrations of the agent equal to the containers until ctx ends. It returns an error
// only before Config.Ready, for a wrong set-up. Later, it waits until the agent or Docker is back.
func Watch(ctx context.Context, cfg Config) error { return watch(ctx, cfg, defaultTiming) }

type watcher struct {
	cfg     Config
	timing  timing
	started time.Time
	ready   bool
	failure string // the last one in the log

	// These last for one connection to the agent.
	inventory *inventory
	registrar *registrar

	nextList, nextReport time.Time
}

func watch(ctx context.Context, cfg Config, t timing) error {
	w := &watcher{cfg: cfg, timing: t, started: time.Now()}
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
	if ctx.Err() == nil && failure.Error() != w.failure {
		w.failure = failure.Error()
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
	member, err := memberAddress(ctx, agent)
	if err != nil {
		return err
	}

	w.inventory = newInventory(w.cfg.Docker, member)
	w.registrar = newRegistrar(agent, w.cfg.Log, w.started)
	for {
		err := w.followDocker(ctx)
		if !errors.Is(err, errDocker) || errors.Is(err, docker.ErrRemote) {
			return err
		}
		w.setReady()
		if stopped := w.pause(ctx, err); stopped {
			return err
		}
	}
}

// followDocker compares all containers, and then follows their events until Docker or the agent fails.
func (w *watcher) followDocker(ctx context.Context) error {
	source := docker.NewClient(w.cfg.Docker)
	defer source.Close()
	defer w.inventory.docker.Close()
	if err := source.Connect(ctx); err != nil {
		return fmt.Errorf("%w: %w", errDocker, err)
	}

	// Docker may have been restarted, so inspect all containers. Only its latest events show which of
	// them are stopping.
	began := time.Now()
	clear(w.inventory.summaries)
	if err := w.list(ctx); err != nil {
		return err
	}
	if err := readEvents(ctx, source, time.Unix(1, 0), began, func(e event) { w.inventory.noteSignal(e) }); err != nil {
		return fmt.Errorf("%w: %w", errDocker, err)
	}

	ctx, stop := context.WithCancelCause(ctx)
	var streaming sync.WaitGroup
	defer streaming.Wait()
	defer stop(nil)
	events := make(chan event, eventQueue)
	streaming.Go(func() {
		stop(fmt.Errorf("%w: %w", errDocker, streamEvents(ctx, source, began, w.timing.poll, events)))
	})

	err := w.follow(ctx, events)
	if ctx.Err() != nil {
		return context.Cause(ctx) // it has interrupted the request that failed
	}
	return err
}

// follow handles events until a request fails, or ctx ends.
func (w *watcher) follow(ctx context.Context, events <-chan event) error {
	if err := w.catchUp(ctx, events); err != nil {
		return err
	}
	w.cfg.Log.Info("watching the containers", "labelled", len(w.inventory.containers))
	w.failure = ""
	w.setReady()

	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-w.registrar.agent.Done():
			return w.registrar.agent.Err()
		case e := <-events:
			w.inventory.note(e)
		}

		if !time.Now().Before(w.nextList) {
			if err := w.list(ctx); err != nil {
				return err
			}
		}
		if err := w.catchUp(ctx, events); err != nil {
			return err
		}
	}
}

// list reads the whole lists of Docker and of the agent.
func (w *watcher) list(ctx context.Context) error {
	w.nextList = time.Now().Add(w.timing.list)
	if _, err := w.inventory.list(ctx); err != nil {
		return fmt.Errorf("%w: %w", errDocker, err)
	}
	return w.registrar.reload(ctx)
}

// catchUp inspects the outdated containers, and passes each change to the agent. Between two inspections
// it applies the waiting events, so that a stop signal does not wait for other containers.
func (w *watcher) catchUp(ctx context.Context, events <-chan event) error {
	for ctx.Err() == nil {
		for len(events) > 0 {
			w.inventory.note(<-events)
		}

		// Repeat the states only when they are current. The tolerance keeps a report from missing its poll.
		now := time.Now()
		id, outdated := w.inventory.nextOutdated()
		reportAll := !outdated && !now.Before(w.nextReport)
		if reportAll {
			w.nextReport = now.Add(w.timing.report - w.timing.poll/2)
			w.registrar.failure = firstFailure(w.inventory.failures, w.registrar.failures)
		}
		targets := desired.Targets(w.inventory.all(), w.registrar.host, now)
		if err := w.registrar.apply(ctx, targets, reportAll); err != nil || !outdated {
			return err
		}

		// Docker can hang for a single container, which must not stop the others.
		if err := w.inventory.inspect(ctx, id); err != nil && ctx.Err() == nil {
			w.cfg.Log.Warn("cannot inspect a container", "container", w.inventory.containers[id].ShortName(), "err", err)
			if retry := time.Now().Add(w.timing.retry); retry.Before(w.nextList) {
				w.nextList = retry
			}
		}
	}
	return ctx.Err()
}

// firstFailure returns the text of one failure, always of the same one, or "".
func firstFailure(groups ...map[string]error) string {
	for _, failures := range groups {
		if len(failures) > 0 {
			return failures[slices.Min(slices.Collect(maps.Keys(failures)))].Error()
		}
	}
	return ""
}
