package statuscmd

import (
	"context"
	"errors"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// statsOrHang returns the statistics of the agent. If a part of the agent hangs, that request may
// never be answered. So after 2 s, a second connection sends the request of 'gossip doctor', to
// which a hanging agent answers at once with a single finding. That finding becomes the error.
func statsOrHang(ctx context.Context, cfg client.Config, cl *client.Client) (agentstatus.Status, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	hang := make(chan error, 1)
	timer := time.AfterFunc(2*time.Second, func() {
		a := ask(ctx, &statusConfig{Config: cfg}, func(cl *client.Client) (api.DoctorResponse, error) {
			// No member has the name " ", so an agent that is merely slow starts no network test.
			return cl.Doctor(ctx, api.DoctorRequest{Node: " "})
		})
		if own := a.value.Local; len(own) == 1 && own[0].Code == codes.WaitsFor+view.WaitHang {
			hang <- errors.New(own[0].Text + "; " + own[0].Remedy)
			cancel()
		}
	})
	defer timer.Stop()

	agent, err := agentstatus.Read(ctx, cl)
	if len(hang) > 0 {
		return agentstatus.Status{}, <-hang
	}
	return agent, err
}
