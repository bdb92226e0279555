package agentcmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// askTimeout limits the question to the running agent.
const askTimeout = 5 * time.Second

// checkUpgrade returns an error for each switch that a restart would turn off although the files have
// not changed, because the running agent ignores a later false. The package runs this check before it
// restarts the agent, and so keeps the old one.
func (p *process) checkUpgrade(ctx context.Context) error {
	overrides := p.src.Overrides()
	if len(overrides) == 0 || !p.runningAgentMayIgnoreFalse(ctx) {
		return nil
	}

	var errs config.Errors
	for _, o := range overrides {
		errs = append(errs, fmt.Errorf("the setting %s is true in %s, and false in %s; "+
			"this version turns it off, but the running agent may have it on: remove one of the two", o.Key, o.On, o.Off))
	}
	return errs
}

// runningAgentMayIgnoreFalse asks the agent at rpc_addr for its version. It returns false if no agent
// runs, and true if the agent refuses to answer.
func (p *process) runningAgentMayIgnoreFalse(ctx context.Context) bool {
	addrs, _ := p.cfg.Addresses(ctx) // Agent.Check reports the error
	addr := addrs.RPC
	if reachable, err := config.Reachable(addr); err == nil && !strings.HasPrefix(addr, "unix://") {
		addr = reachable
	}
	if addr == "" {
		return false
	}

	var version string
	connected := false
	cfg := client.Config{Addr: addr, AuthKey: string(p.cfg.RPCAuth)}
	err := cli.WithAgentFor(ctx, p.WithLocalToken(cfg), askTimeout, func(ctx context.Context, cl *client.Client) error {
		connected = true
		status, err := agentstatus.Read(ctx, cl)
		version = status.Version
		return err
	})
	runs := connected || errors.Is(err, client.ErrAuth)
	return runs && !appliesFalse(version)
}

// appliesFalse reports whether a version, such as v0.11.0, lets false override. Serf has no version here.
func appliesFalse(version string) bool {
	var major, minor int
	_, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d", &major, &minor)
	return err == nil && (major > 0 || minor >= 11)
}
