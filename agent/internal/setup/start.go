package setup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/x/suggest"
)

const (
	askTimeout = 3 * time.Second
	// AskPause is the time between two questions to the agent.
	AskPause = 50 * time.Millisecond
	// StepTimeout covers a stop of the service, which waits for handlers.
	StepTimeout = 2 * time.Minute
)

// start writes the files of a plan, starts the agent, and returns the number of live members when
// it is ready. If the agent does not start, all changes are undone. An agent that runs but does not
// become ready keeps running. With NoWait, start returns 0 without waiting.
func (h host) start(ctx context.Context, p plan, opts Options) (members int, err error) {
	// An interrupt must not leave the service stopped.
	stepsCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*StepTimeout+opts.Timeout)
	defer cancel()

	var log undoLog
	fail := func(err error) (int, error) { return 0, unchanged(log.undo(err)) }

	if p.changesFiles() {
		if h.service.active {
			log = append(log, func() error { return h.manager.start(stepsCtx) })
		}
		if err := h.stopAndWrite(stepsCtx, p, opts, &log); err != nil {
			return fail(err)
		}
	}
	// The service comes after its files, so that a killed run leaves no agent without access rules.
	if h.installer != nil && !h.service.enabled {
		if err := h.installer.register(&log); err != nil {
			return fail(err)
		}
	}

	began := time.Now()
	if p.changesFiles() || !h.service.active {
		log = append(log, func() error { return h.manager.stop(stepsCtx) })
		if err := h.startAgent(stepsCtx); err != nil {
			return fail(h.manager.startError(stepsCtx, began, err))
		}
	}
	if !h.service.enabled {
		if err := h.manager.enable(stepsCtx, &log); err != nil {
			return fail(err)
		}
	}

	// This precedes the wait, which a closed firewall can make fail.
	if h.installer != nil && !h.status.connected() {
		h.noteNetworkNeeds(opts)
	}

	if opts.NoWait {
		return 0, nil
	}
	if p.alone {
		opts.Note(fmt.Sprintf("This host is the only seed. Waiting up to %v until the other members contact it.", opts.Timeout))
	}
	stopContacting := h.contact(ctx, p.contacts)
	defer stopContacting()

	members, err = h.awaitReady(ctx, opts.Timeout, opts.NeedPeer)
	switch {
	case errors.Is(err, errAlone):
		return 0, fmt.Errorf("the agent runs, but is alone: %w. If the cluster has other hosts, check port %d, UDP and TCP, "+
			"and print a new invitation with '%s' on one of them",
			err, h.bind.Port(), suggest.Command("gossip invite"))
	case errors.Is(err, errEnded):
		return fail(h.manager.startError(stepsCtx, began, err))
	case err != nil:
		return 0, fmt.Errorf("the agent runs and keeps trying, but %w. The members must reach this host on port %d, UDP and TCP; "+
			"'%s' tests that. To give it other seeds, "+
			"run '%s' with a new invitation, or with -seed",
			err, h.bind.Port(), suggest.Command("gossip doctor"), suggest.Command("gossip join"))
	}
	return members, nil
}

// stopAndWrite stops the agent, and writes the files of a plan. If the host moves, the agent first
// leaves its old cluster. The steps that restore the files are added to log.
func (h host) stopAndWrite(ctx context.Context, p plan, opts Options, log *undoLog) error {
	if p.leave {
		if err := h.leave(ctx, opts); err != nil {
			return err
		}
	}
	if err := h.manager.stop(ctx); err != nil {
		return err
	}

	if err := h.install(p.installation, log); err != nil {
		return err
	}
	written, err := h.write(p.files)
	if err != nil {
		return err
	}
	*log = append(*log, written...)

	// An undo also removes what the agent creates in a fresh data directory. If an agent has run there,
	// a folder that looks new may be its old data under a new name, and must stay.
	if !h.agentHasRun {
		*log = append(*log, removeNew(h.paths.dataDir))
	}
	return nil
}

// startAgent starts the service, and returns when the agent listens. systemd waits for that itself.
func (h host) startAgent(ctx context.Context) error {
	if err := h.manager.start(ctx); err != nil || h.installer == nil {
		return err
	}
	return h.awaitListening(ctx)
}

// agentEnded reports whether the manager knows that the agent does not run.
func (h host) agentEnded(ctx context.Context) bool {
	s, err := h.manager.state(ctx)
	return err == nil && !s.active
}

// leave makes the agent leave its present cluster, if it has ever run. A stopped agent is started
// for that. If it cannot start, the user gets only a note.
func (h host) leave(ctx context.Context, opts Options) error {
	if !h.agentHasRun {
		return nil
	}

	if h.agentEnded(ctx) && h.startAgent(ctx) != nil {
		opts.Note("The agent does not start with its old settings, so it cannot leave its old cluster. " +
			"Run '" + suggest.Command("gossip force-leave") + "' there.")
		return nil // no error, so that repeating an interrupted move can complete it
	}
	if !h.service.active {
		// Give it time to find the members, if they still exist, so that they hear of the leave.
		const needPeer = false
		_, _ = h.awaitReady(ctx, askTimeout, needPeer)
	}

	ctx, cancel := context.WithTimeout(ctx, StepTimeout)
	defer cancel()
	cl, err := client.Dial(ctx, h.connection())
	if err == nil {
		defer func() { _ = cl.Close() }()
		err = cl.Leave(ctx)
	}
	if err != nil {
		if !h.service.active { // it was started only for the leave
			_ = h.manager.stop(ctx)
		}
		return fmt.Errorf("the agent cannot leave its cluster: %w; if it needs a token, set GOSSIP_TOKEN_FILE", err)
	}
	return nil
}

var (
	errEnded = errors.New("the agent has ended")
	errAlone = errors.New("no other member answers")
)

// awaitReady waits until the agent is ready, and with needPeer until it has another live member. It
// returns the number of live members. It gives up at once if the agent refuses the token, or has
// ended (errEnded). At the timeout, it returns the last reason for waiting.
func (h host) awaitReady(ctx context.Context, timeout time.Duration, needPeer bool) (members int, lastErr error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	for {
		s, err := askAgent(ctx, h.connection())
		if err == nil && needPeer && !s.connected() {
			err = errAlone
		}
		switch {
		case err == nil, errors.Is(err, client.ErrAuth):
			return s.alive, err
		case lastErr == nil || InTime(ctx):
			// An error that only the timeout has caused must not hide an earlier one.
			lastErr = err
		}

		answered := s.alive > 0
		if !answered && h.agentEnded(ctx) {
			return 0, errEnded
		}
		if life.Sleep(ctx, AskPause) != nil {
			return 0, lastErr
		}
	}
}
