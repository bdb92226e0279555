package main

import (
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/agentcmd"
	"github.com/gossip/gossip/agent/internal/cli/clustercmd"
	"github.com/gossip/gossip/agent/internal/cli/containercmd"
	"github.com/gossip/gossip/agent/internal/cli/deploycmd"
	"github.com/gossip/gossip/agent/internal/cli/dnscmd"
	"github.com/gossip/gossip/agent/internal/cli/eventcmd"
	"github.com/gossip/gossip/agent/internal/cli/servicecmd"
	"github.com/gossip/gossip/agent/internal/cli/sitescmd"
	"github.com/gossip/gossip/agent/internal/cli/statuscmd"
	"github.com/gossip/gossip/agent/internal/cli/storecmd"
)

// tasks returns all commands in the order of the help. Discovery comes first.
func tasks() []cli.Task {
	return []cli.Task{
		{Title: "Get started", Commands: []*cli.Command{
			agentcmd.Agent(),
			clustercmd.Init(),
			clustercmd.Join(),
			clustercmd.Members(),
			servicecmd.Service(),
			eventcmd.Event(),
			statuscmd.Status(),
		}},
		{Title: "Find services", Commands: []*cli.Command{
			dnscmd.Resolve(),
			dnscmd.DNS(),
			clustercmd.Tags(),
			containercmd.Containers(),
		}},
		{Title: "Reach all members", Commands: []*cli.Command{
			storecmd.KV(),
			eventcmd.Query(),
		}},
		{Title: "Find a fault", Commands: []*cli.Command{
			statuscmd.Why(),
			statuscmd.Doctor(),
			agentcmd.Monitor(),
			agentcmd.Info(),
			eventcmd.Reachability(),
			clustercmd.RTT(),
		}},
		{Title: "Manage members", Commands: []*cli.Command{
			clustercmd.Invite(),
			agentcmd.Reload(),
			clustercmd.Leave(),
			clustercmd.ForceLeave(),
			clustercmd.Cluster(),
		}},
		{Title: "Protect the cluster", Commands: []*cli.Command{
			clustercmd.Token(),
			clustercmd.Keys(),
			clustercmd.Keygen(),
			storecmd.Backup(),
			storecmd.Restore(),
		}},
		{Title: "Connect sites", Commands: []*cli.Command{
			sitescmd.Sites(),
			sitescmd.Failover(),
		}},
		{Title: "Deploy in waves", Commands: []*cli.Command{
			deploycmd.Deploy(),
			deploycmd.Rollout(),
		}},
		{Title: "About this program", Commands: []*cli.Command{
			cli.HelpCommand(),
			cli.CompletionCommand(),
			cli.VersionCommand(),
		}},
	}
}
