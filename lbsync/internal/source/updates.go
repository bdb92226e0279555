package source

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/config"
)

// The pause before the next attempt to announce the load balancer doubles within these limits.
const minAnnounce, maxAnnounce = 50 * time.Millisecond, 2 * time.Second

// ServeUpdates announces this process to the agent, and answers the questions of updates until ctx
// ends. It reconnects after each error. It also announces a request without services and entries,
// because that replaces the announcement of an earlier configuration, which updates would wait for.
//
// It calls refused with the error while the agent refuses the announcement, and with nil otherwise.
func ServeUpdates(
	ctx context.Context, cfg config.Source, req api.BalancerRequest,
	answer func(api.BalancerQuestion) api.BalancerAnswer, refused func(error), log *slog.Logger,
) {
	// If nothing should wait for this process, a refusal does no harm.
	awaited := len(req.Services) > 0 || len(req.Entries) > 0

	// The agent asks for a report as soon as it has accepted the announcement.
	answerAccepted := func(q api.BalancerQuestion) api.BalancerAnswer {
		refused(nil)
		return answer(q)
	}

	pause := minAnnounce
	logged := false
	for ctx.Err() == nil {
		start := time.Now()
		err := answerUntilDisconnected(ctx, cfg, req, answerAccepted, log)

		// After a connection that has lasted for a while, reset the back-off.
		if time.Since(start) > maxAnnounce {
			pause = minAnnounce
			logged = false
		}

		// After a reload, the agent may still have the connection of the old configuration for a moment.
		// So only a lack of rights counts at once. Other refusals must last until the longest pause.
		_, ofAgent := errors.AsType[*client.RemoteError](err)
		lasts := errors.Is(err, client.ErrAuth) || (ofAgent && pause == maxAnnounce)
		harms := lasts && awaited
		if harms {
			refused(err)
		} else {
			refused(nil)
		}
		if harms && !logged {
			logged = true
			log.Error("updates of services do not wait for this load balancer", "error", err)
		}

		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
		pause = min(2*pause, maxAnnounce)
	}
}

// answerUntilDisconnected connects to the agent, and answers its questions. If the agent does not
// support them, it returns only when the agent restarts, or ctx ends.
func answerUntilDisconnected(
	ctx context.Context, cfg config.Source, req api.BalancerRequest,
	answer func(api.BalancerQuestion) api.BalancerAnswer, log *slog.Logger,
) error {
	c, err := client.Dial(ctx, clientConfig(cfg))
	if err != nil {
		return err
	}
	err = c.AnswerBalancer(ctx, req, answer)
	if !errors.Is(err, client.ErrUnsupported) {
		_ = c.Close()
		return err
	}

	log.Info("the agent runs Serf, so updates of services do not wait for this load balancer")
	_ = c.Close() // before the long wait
	awaitRestart(ctx, cfg)
	return err
}

// awaitRestart returns when the agent has stopped. Its successor may know more commands.
func awaitRestart(ctx context.Context, cfg config.Source) {
	c, err := client.Dial(ctx, clientConfig(cfg))
	if err != nil {
		return
	}
	defer func() { _ = c.Close() }()
	select {
	case <-c.Done():
	case <-ctx.Done():
	}
}
