package install

import (
	"context"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/install/observe"
)

// Observe opens the Docker or the systemd of this host.
func (s systemd) Observe(e observe.Expected) observe.Source {
	return observe.Open(e, func(ctx context.Context, args ...string) (string, error) {
		return s.Output(ctx, Command{Args: args, Dir: "/"})
	})
}

// look compares the host with an install once.
func (in Installer) look(ctx context.Context, e observe.Expected) api.Observation {
	source := in.System.(interface {
		Observe(observe.Expected) observe.Source
	}).Observe(e)
	defer source.Close()
	o, _ := compareNow(ctx, source, &observe.Comparison{Expected: e})
	return o
}

func compareNow(ctx context.Context, source observe.Source, c *observe.Comparison) (o api.Observation, settling bool) {
	facts, err := source.Read(ctx)
	if err != nil {
		return c.Unknown(err.Error(), time.Now()), false
	}
	return c.Compare(facts, time.Now())
}
