package main

import (
	"context"
	"errors"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/view"
)

// statsOrHang returns the statistics of the agent. If the agent hangs, that request can wait for
// the blocked part. So after 2 s, a second connection asks the doctor, which names a hang at once.
// That finding is then the error.
func statsOrHang(ctx context.Context, cfg client.Config, cl *client.Client) (api.Stats, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	hang := make(chan error, 1)
	timer := time.AfterFunc(2*time.Second, func() {
		a := ask(ctx, &statusConfig{Config: cfg}, func(cl *client.Client) (api.DoctorResponse, error) {
			return cl.Doctor(ctx, api.DoctorRequest{Node: " "}) // no member, so that a slow agent tests nothing
		})
		if own := a.value.Local; len(own) == 1 && own[0].Code == codes.WaitsFor+view.WaitHang {
			hang <- errors.New(own[0].Text + "; " + own[0].Remedy)
			cancel()
		}
	})
	defer timer.Stop()
	stats, err := cl.Stats(ctx)
	if len(hang) > 0 {
		return nil, <-hang
	}
	return stats, err
}
