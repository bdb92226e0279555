package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/agenttest/loopback"
)

// Agent is a running gossip agent, or a Serf agent, which has the same flags.
type Agent struct {
	*Process
	Name   string
	Gossip string // host:port
	RPC    string // host:port
	DNS    string // host:port; "" for a Serf agent

	stage   *Stage
	program string
	auth    string
}

// AgentConfig is the configuration of an agent.
type AgentConfig struct {
	Name string
	// Host is the IP address for all ports; "" means the first loopback address.
	Host string
	// Program is the path of serf; "" means gossip.
	Program string
	// Gossip and RPC are addresses (host:port), for example to restart an agent. "" means a free port of Host.
	Gossip, RPC string
	// HTTP is the address of the HTTP server; "" means none.
	HTTP string
	// Args are further flags, such as -tag and -join.
	Args []string
	// Auth is the RPC token of the agent; "" means none.
	Auth string
}

// StartAgent starts an agent and waits until it responds.
func (s *Stage) StartAgent(ctx context.Context, c AgentConfig) (*Agent, error) {
	if c.Host == "" {
		c.Host = Loopback(1)
	}
	if c.Program == "" {
		c.Program = "gossip"
	}
	a := &Agent{Name: c.Name, Gossip: c.Gossip, RPC: c.RPC, stage: s, program: c.Program, auth: c.Auth}

	// Each address that the caller has left empty gets a free port. A Serf agent has no DNS.
	addrs := []*string{&a.Gossip, &a.RPC}
	if c.Program == "gossip" {
		addrs = append(addrs, &a.DNS)
	}
	for _, addr := range addrs {
		if *addr != "" {
			continue
		}
		var err error
		if *addr, err = loopback.FreeAddr(c.Host); err != nil {
			return nil, err
		}
	}

	args := []string{"agent", "-node=" + a.Name, "-bind=" + a.Gossip, "-rpc-addr=" + a.RPC}
	if a.DNS != "" {
		args = append(args, "-dns-addr="+a.DNS, "-http-addr="+c.HTTP)
	}
	p, err := s.Start(c.Name, c.Program, append(args, c.Args...)...)
	if err != nil {
		return nil, err
	}
	a.Process = p

	return a, Eventually(ctx, func() error {
		_, err := a.Members(ctx)
		return err
	}, p)
}

// Command runs a subcommand for this agent, such as `members` or `event deploy v2`.
func (a *Agent) Command(ctx context.Context, command string, args ...string) (Result, error) {
	flags := []string{command, "-rpc-addr=" + a.RPC}
	if a.auth != "" {
		flags = append(flags, "-rpc-auth="+a.auth)
	}
	return a.stage.Run(ctx, nil, a.program, append(flags, args...)...)
}

// Must is like Command, but an exit code other than 0 is an error.
func (a *Agent) Must(ctx context.Context, command string, args ...string) (string, error) {
	r, err := a.Command(ctx, command, args...)
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("%s %s on %s: exit code %d: %s",
			command, strings.Join(args, " "), a.Name, r.Code, strings.TrimSpace(r.Stdout+r.Stderr))
	}
	return r.Stdout, err
}

// Member is an entry of `members -format=json`.
type Member struct {
	Name   string            `json:"name"`
	Addr   string            `json:"addr"`
	Status string            `json:"status"`
	Tags   map[string]string `json:"tags"`
}

// Members returns the members in the list of the agent, by name.
func (a *Agent) Members(ctx context.Context) (map[string]Member, error) {
	ctx, cancel := context.WithTimeout(ctx, WaitLimit)
	defer cancel()
	out, err := a.Must(ctx, "members", "-format=json")
	if err != nil {
		return nil, err
	}
	var list struct {
		Members []Member `json:"members"`
	}
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		return nil, fmt.Errorf("members of %s as JSON: %w", a.Name, err)
	}
	members := make(map[string]Member, len(list.Members))
	for _, m := range list.Members {
		members[m.Name] = m
	}
	return members, nil
}

// Sees waits until the agent reports the member with this status.
func (a *Agent) Sees(ctx context.Context, member, status string) error {
	return Eventually(ctx, func() error {
		members, err := a.Members(ctx)
		if err != nil {
			return err
		}
		if m := members[member]; m.Status != status {
			return fmt.Errorf("%s sees %s as %q, not yet as %q", a.Name, member, m.Status, status)
		}
		return nil
	}, a.Process)
}
