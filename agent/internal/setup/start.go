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

// start carries out a plan, and returns the number of live members when the agent is ready.
func (h host) start(ctx context.Context, p plan, opts Options) (members int, err error) {
	// An interrupt must not leave the service stopped.
	steps, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*stepTimeout+opts.Timeout)
	defer cancel()
	control := func(verb string) func() error { return func() error { return systemctl(steps, verb, agentUnit) } }
	var log undoLog
	fail := func(err error) (int, error) { return 0, unchanged(log.undo(err)) }

	if len(p.files) > 0 {
		if h.service.active {
			log = append(log, control("start"))
		}
		if p.leave {
			if err := h.leave(steps, opts); err != nil {
				return fail(err)
			}
		}
		if err := control("stop")(); err != nil {
			return fail(err)
		}
		written, err := h.write(p.files)
		if err != nil {
			return fail(err)
		}
		log = append(log, written...)
		if !h.used { // otherwise a new folder may be a renamed one
			log = append(log, removeNew(h.paths.dataDir))
		}
	}
	began := time.Now()
	if len(p.files) > 0 || !h.service.active {
		log = append(log, control("stop"))
		if err := control("start")(); err != nil {
			return fail(startError(steps, began))
		}
	}
	if !h.service.enabled {
		if err := control("enable")(); err != nil {
			return fail(err)
		}
		log = append(log, control("disable"))
	}
	if opts.NoWait {
		return 0, nil
	}
	if p.alone {
		opts.Note(fmt.Sprintf("This host is the only seed. Waiting up to %v until the other members contact it.", opts.Timeout))
	}
	defer contact(ctx, h.agent, p.contacts)()
	members, err = h.awaitReady(ctx, opts.Timeout, opts.NeedPeer)
	switch {
	case errors.Is(err, errAlone):
		return 0, fmt.Errorf("the agent runs, but is alone: %w. If the cluster has other hosts, check port %d, UDP and TCP, "+
			"and print a new invitation with 'gossip invite' on one of them", err, h.bind.Port())
	case errors.Is(err, errEnded):
		return fail(startError(steps, began))
	case err != nil:
		return 0, fmt.Errorf("the agent runs and keeps trying, but %w. The members must reach this host on port %d, UDP and TCP; "+
			"'gossip doctor' tests that. To give it other seeds, run 'gossip join' with a new invitation, or with -seed", err, h.bind.Port())
	}
	return members, nil
}

func startError(ctx context.Context, since time.Time) error {
	if text := lastError(ctx, since); text != "" {
		return errors.New("the agent does not start: " + text)
	}
	return errors.New("the agent does not start; see 'journalctl -u gossip'")
}

// leave makes the agent leave its present cluster. A stopped agent starts for that.
func (h host) leave(ctx context.Context, opts Options) error {
	if !h.used {
		return nil
	}
	if systemctl(ctx, "start", agentUnit) != nil {
		opts.Note("The agent does not start with its old settings, so it cannot leave its old cluster. Run 'gossip force-leave' there.")
		return nil // a killed move must be able to finish
	}
	if !h.service.active {
		_, _ = h.awaitReady(ctx, askTimeout, false) // so that the members hear of the leave, if they still exist
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	cl, err := client.Dial(ctx, h.agent)
	if err == nil {
		defer func() { _ = cl.Close() }()
		err = cl.Leave(ctx)
	}
	if err != nil {
		if !h.service.active {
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

// awaitReady returns the number of live members when the agent is ready, and has a peer if it needs one.
func (h host) awaitReady(ctx context.Context, timeout time.Duration, needPeer bool) (members int, last error) {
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
		case last == nil || inTime(ctx):
			last = err
		}
		if s.alive == 0 { // the agent has not answered
			if props, err := showUnit(ctx, agentUnit); err == nil && !props.service().active {
				return 0, errEnded
			}
		}
		if !pause(ctx, askPause) {
			return 0, last
		}
	}
}
