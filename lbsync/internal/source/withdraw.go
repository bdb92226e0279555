package source

import (
	"context"
	"errors"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/config"
)

// Withdraw makes the agent forget the stopped gossip-lbsync of a configuration. Unlike
// 'gossip service forget-balancer', it works with the token of gossip-lbsync, and keeps the other load
// balancers of the member.
func Withdraw(ctx context.Context, cfg *config.Config) error {
	ctx, cancel := context.WithTimeout(ctx, cfg.Source.Timeout)
	defer cancel()
	c, err := client.Dial(ctx, clientConfig(cfg.Source))
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()

	// An announcement without services replaces the old one. The agent asks for a report as soon as
	// it has accepted it, so the first question ends the call.
	accepted := false
	end := func(api.BalancerQuestion) api.BalancerAnswer {
		accepted = true
		cancel()
		return api.BalancerAnswer{Done: true}
	}

	for pause := minAnnounce; ; pause *= 2 {
		err := c.AnswerBalancer(ctx, api.BalancerRequest{Name: cfg.StateDir, Reports: true}, end)
		if accepted || errors.Is(err, client.ErrUnsupported) {
			return nil
		}

		// The agent may still have the connection of the stopped process for a moment.
		// So try again after a refusal, until the pause exceeds maxAnnounce.
		_, refused := errors.AsType[*client.RemoteError](err)
		if !refused || pause > maxAnnounce {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return err
		}
	}
}
