package clustercmd

import (
	"context"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

const portTestTimeout = 5 * time.Second

// warnOfClosedPorts prints what 'gossip status' would report about closed TCP ports. A join needs
// only an outgoing connection, so it also succeeds behind a firewall. Errors are ignored, because
// the agent has joined.
func warnOfClosedPorts(ctx context.Context, c *cli.Env, cl *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, portTestTimeout)
	defer cancel()

	status, err := agentstatus.Read(ctx, cl)
	if err != nil || !status.Gossip { // a Serf agent would log the next request as an error
		return
	}
	report, err := cl.Doctor(ctx, api.DoctorRequest{Node: status.Name})
	if err != nil {
		return
	}

	for _, f := range report.Local {
		if f.Code == codes.TCPFailing {
			c.Warnf("%s", output.Clean(f.Text+"; "+f.Remedy))
		}
	}
}
