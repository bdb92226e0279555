package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	checks "github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/system/life"
	svc "github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// LocalAgent is the agent of this host. Its Client is nil if it does not run.
type LocalAgent struct {
	*client.Client
	Name      string
	Address   string
	Tags      map[string]string
	Instances []api.LocalService // of the service, before the command
	All       []svc.Candidate    // its instances in the cluster
}

// connect connects to the agent, and reads its instances of the service. It waits for an agent that
// is starting, as in a boot script. For a stopped agent it returns nil, and leaves the Client nil.
func (s *ServiceRun) connect(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, DefaultTimeout)
	defer cancel()
	for {
		state, err := s.host.manager.state(ctx)
		if err != nil {
			return err
		}
		if !state.active && !state.starting {
			return nil
		}

		if s.Agent.Client, err = client.Dial(ctx, s.host.connection()); err == nil {
			return s.Agent.read(ctx, s.Name)
		}
		if errors.Is(err, client.ErrAuth) || life.Sleep(ctx, AskPause) != nil {
			return fmt.Errorf("the agent does not answer: %w; see %s", err, s.host.manager.logHint())
		}
	}
}

func (s *ServiceRun) disconnect() {
	if s.Agent.Client != nil {
		_ = s.Agent.Close()
	}
}

// read fills in the name and the address of the agent, and the instances of a service.
func (a *LocalAgent) read(ctx context.Context, name string) error {
	status, err := agentstatus.Read(ctx, a)
	if err != nil {
		return err
	}
	members, _, err := a.Nodes(ctx)
	if err != nil {
		return err
	}

	for _, m := range members {
		if m.Name == status.Name {
			a.Name = m.Name
			a.Address = m.Addr.String()
			a.Tags = m.Tags
		}
	}
	a.All = api.Candidates(members, svc.Selector{Name: name})
	a.Instances, err = a.named(ctx, name)
	return err
}

// named returns the instances on this host that have a name or ID.
func (a *LocalAgent) named(ctx context.Context, name string) ([]api.LocalService, error) {
	list, err := a.Services(ctx)
	return slices.DeleteFunc(list, func(s api.LocalService) bool { return s.Name != name && s.ID != name }), err
}

// Serves reports whether an instance on this host got traffic before the command.
func (a *LocalAgent) Serves() bool {
	return slices.ContainsFunc(a.Instances, func(s api.LocalService) bool { return s.Available() })
}

func (a *LocalAgent) reload(ctx context.Context) error {
	if a.Client == nil {
		return nil
	}
	if _, err := a.Reload(ctx, api.ReloadRequest{}); err != nil {
		return fmt.Errorf("the agent refuses its settings: %w", err)
	}
	return nil
}

// Probe runs the planned check of the service, which the agent need not have yet.
func (s *ServiceRun) Probe(ctx context.Context) error {
	if s.Plan.IsWorker() {
		return s.releases.ObserveWorker(ctx)
	}
	own := s.Plan.Own
	if own == nil || len(own.Checks) == 0 {
		return nil
	}
	return checks.Once(ctx, own.Checks[0].At(*own, s.Agent.Address))
}

// awaitResult waits up to askTimeout until the agent has checked the instance, and returns it as
// last seen. It returns nil if the agent does not run, or lacks the entries of its cluster.
func (s *ServiceRun) awaitResult(ctx context.Context) (instance *api.LocalService) {
	if s.Agent.Client == nil {
		return nil
	}
	if _, _, err := s.Agent.KVGet(ctx, api.DeployKey(s.Name)); err != nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	// The agent may still show an older result, so wait until it agrees with a check by this
	// command.
	passes := s.Probe(ctx) == nil
	for {
		if list, _ := s.Agent.named(ctx, s.Name); len(list) > 0 {
			instance = &list[0]
			measured := !slices.ContainsFunc(instance.Checks, func(c api.CheckResult) bool { return c.Since.IsZero() })
			passesForAgent := instance.Status != svc.Critical
			if measured && instance.Status != svc.Maintenance && passesForAgent == passes {
				return instance
			}
		}
		if life.Sleep(ctx, AskPause) != nil {
			return instance
		}
	}
}
