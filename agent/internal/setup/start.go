package setup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/client"
)

const (
	askTimeout = 3 * time.Second
	askPause   = 50 * time.Millisecond
	// stepTimeout covers a stop of the service, which waits for handlers.
	stepTimeout = 2 * time.Minute
)

// start writes the files of a plan, starts the agent, and returns the number of live members when
// it is ready. If the agent does not start, all changes are undone. An agent that runs but does not
// become ready keeps running. With NoWait, start returns 0 without waiting.
func (h host) start(ctx context.Context, p plan, opts Options) (members int, err error) {
	// An interrupt must not leave the service stopped.
	stepsCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*stepTimeout+opts.Timeout)
	defer cancel()

	var log undoLog
	onUndo := func(verb string) {
		log = append(log, func() error { return systemctl(stepsCtx, verb, agentUnit) })
	}
	fail := func(err error) (int, error) { return 0, unchanged(log.undo(err)) }

	if len(p.files) > 0 {
		if h.service.active {
			onUndo("start")
		}
		if err := h.stopAndWrite(stepsCtx, p, opts, &log); err != nil {
			return fail(err)
		}
	}

	began := time.Now()
	if len(p.files) > 0 || !h.service.active {
		onUndo("stop")
		if err := systemctl(stepsCtx, "start", agentUnit); err != nil {
			return fail(startError(stepsCtx, began))
		}
	}
	if !h.service.enabled {
		if err := systemctl(stepsCtx, "enable", agentUnit); err != nil {
			return fail(err)
		}
		onUndo("disable")
	}

	if opts.NoWait {
		return 0, nil
	}
	if p.alone {
		opts.Note(fmt.Sprintf("This host is the only seed. Waiting up to %v until the other members contact it.", opts.Timeout))
	}
	stopContacting := contact(ctx, h.agent, p.contacts)
	defer stopContacting()

	members, err = h.awaitReady(ctx, opts.Timeout, opts.NeedPeer)
	switch {
	case errors.Is(err, errAlone):
		return 0, fmt.Errorf("the agent runs, but is alone: %w. If the cluster has other hosts, check port %d, UDP and TCP, "+
			"and print a new invitation with 'gossip invite' on one of them", err, h.bind.Port())
	case errors.Is(err, errEnded):
		return fail(startError(stepsCtx, began))
	case err != nil:
		return 0, fmt.Errorf("the agent runs and keeps trying, but %w. The members must reach this host on port %d, UDP and TCP; "+
			"'gossip doctor' tests that. To give it other seeds, "+
			"run 'gossip join' with a new invitation, or with -seed", err, h.bind.Port())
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
	if err := systemctl(ctx, "stop", agentUnit); err != nil {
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

// startError returns why the agent has not started, from its journal since a time.
func startError(ctx context.Context, since time.Time) error {
	if text := lastError(ctx, since); text != "" {
		return errors.New("the agent does not start: " + text)
	}
	return errors.New("the agent does not start; see 'journalctl -u gossip'")
}

// leave makes the agent leave its present cluster, if it has ever run. A stopped agent is started
// for that. If it cannot start, the user gets only a note.
func (h host) leave(ctx context.Context, opts Options) error {
	if !h.agentHasRun {
		return nil
	}

	if systemctl(ctx, "start", agentUnit) != nil {
		opts.Note("The agent does not start with its old settings, so it cannot leave its old cluster. " +
			"Run 'gossip force-leave' there.")
		return nil // no error, so that repeating an interrupted move can complete it
	}
	if !h.service.active {
		// Give it time to find the members, if they still exist, so that they hear of the leave.
		const needPeer = false
		_, _ = h.awaitReady(ctx, askTimeout, needPeer)
	}

	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	cl, err := client.Dial(ctx, h.agent)
	if err == nil {
		defer func() { _ = cl.Close() }()
		err = cl.Leave(ctx)
	}
	if err != nil {
		if !h.service.active { // it was started only for the leave
			_ = systemctl(ctx, "stop", agentUnit)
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
		s, err := askAgent(ctx, h.agent)
		if err == nil && needPeer && !s.connected() {
			err = errAlone
		}
		switch {
		case err == nil, errors.Is(err, client.ErrAuth):
			return s.alive, err
		case lastErr == nil || inTime(ctx):
			// An error that only the timeout has caused must not hide an earlier one.
			lastErr = err
		}

		if s.alive == 0 { // the agent has not answered
			if props, err := showUnit(ctx, agentUnit); err == nil && !props.service().active {
				return 0, errEnded
			}
		}
		if !pause(ctx, askPause) {
			return 0, lastErr
		}
	}
}
