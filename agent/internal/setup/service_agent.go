package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	checks "github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	svc "github.com/gossip/gossip/agent/service"
)

// localAgent is the agent of this host. Its Client is nil if it does not run.
type localAgent struct {
	*client.Client
	name      string
	address   string
	instances []api.LocalService // of the service, before the command
	all       []svc.Candidate    // its instances in the cluster
}

// connect connects to the agent, and reads its instances of the service. It waits for an agent that
// is starting, as in a boot script. For a stopped agent it returns nil, and leaves the Client nil.
func (s *serviceRun) connect(ctx context.Context) error {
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

		if s.agent.Client, err = client.Dial(ctx, s.host.connection()); err == nil {
			return s.agent.read(ctx, s.Name)
		}
		if errors.Is(err, client.ErrAuth) || !pause(ctx, askPause) {
			return fmt.Errorf("the agent does not answer: %w; see %s", err, s.host.manager.logHint())
		}
	}
}

func (s *serviceRun) disconnect() {
	if s.agent.Client != nil {
		_ = s.agent.Close()
	}
}

// read fills in the name and the address of the agent, and the instances of a service.
func (a *localAgent) read(ctx context.Context, name string) error {
	stats, err := a.Stats(ctx)
	if err != nil {
		return err
	}
	members, _, err := a.Nodes(ctx)
	if err != nil {
		return err
	}

	for _, m := range members {
		if m.Name == stats["agent"]["name"] {
			a.name = m.Name
			a.address = m.Addr.String()
		}
	}
	a.all = api.Candidates(members, svc.Selector{Name: name})
	a.instances, err = a.named(ctx, name)
	return err
}

// named returns the instances on this host that have a name or ID.
func (a *localAgent) named(ctx context.Context, name string) ([]api.LocalService, error) {
	list, err := a.Services(ctx)
	return slices.DeleteFunc(list, func(s api.LocalService) bool { return s.Name != name && s.ID != name }), err
}

// serves reports whether an instance on this host got traffic before the command.
func (a *localAgent) serves() bool {
	return slices.ContainsFunc(a.instances, func(s api.LocalService) bool { return s.Available() })
}

// release returns the cluster's release of a service, or "" if there is none. In a rollout, it is
// the one that this host should run now.
func (a *localAgent) release(ctx context.Context, name string) (string, error) {
	if a.Client == nil {
		return "", errors.New("the agent does not run")
	}
	e, _, err := a.KVGet(ctx, api.DeployKey(name))
	return string(e.Value), err
}

// checkNoMigration returns an error if a deploy runs a migration on this host. In its pause, the
// host serves and lacks the release, so even an unchanged command would install, and end it.
func (a *localAgent) checkNoMigration(ctx context.Context, name string) error {
	r, _ := a.RolloutStatus(ctx, api.RolloutStatusRequest{Key: api.DeployKey(name)}) // fails without a deploy
	for _, m := range r.Members {
		if m.Name == a.name && m.Code == protocol.WaitMigration {
			return fmt.Errorf("a deploy of %s runs a migration on this host, which an install would stop; "+
				"wait for its end, or run 'gossip rollout abort %s'", name, r.ID)
		}
	}
	return nil
}

// afterUndo reports whether the last deploy that has changed the release was an undo.
func (a *localAgent) afterUndo(ctx context.Context, name string) bool {
	list, _ := a.RolloutList(ctx, api.DeployKey(name)) // without it, a failed one-shot fails the install
	for _, r := range list {
		if r.State == api.RolloutPromoted && !r.Options.Restart && !r.Options.Repair {
			return r.Undoes != ""
		}
	}
	return false
}

func (a *localAgent) reload(ctx context.Context) error {
	if a.Client == nil {
		return nil
	}
	if _, err := a.Reload(ctx, api.ReloadRequest{}); err != nil {
		return fmt.Errorf("the agent refuses its settings: %w", err)
	}
	return nil
}

// probe runs the check of a service that the agent need not have yet. s may be nil.
func (a *localAgent) probe(ctx context.Context, s *definition.Service) error {
	if s != nil && s.IsWorker() {
		const settle = false
		return observe(ctx, s.Name, settle)
	}
	if s == nil || len(s.Checks) == 0 {
		return nil
	}
	return checks.Once(ctx, s.Checks[0].At(*s, a.address))
}

// awaitResult waits up to askTimeout until the agent has checked the instance, and returns it as
// last seen. It returns nil if the agent does not run, or lacks the entries of its cluster.
func (a *localAgent) awaitResult(ctx context.Context, own *definition.Service, name string) (instance *api.LocalService) {
	if _, err := a.release(ctx, name); err != nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	// The agent may still show an older result, so wait until it agrees with a check by this
	// command.
	passes := a.probe(ctx, own) == nil
	for {
		if list, _ := a.named(ctx, name); len(list) > 0 {
			instance = &list[0]
			measured := !slices.ContainsFunc(instance.Checks, func(c api.CheckResult) bool { return c.Since.IsZero() })
			passesForAgent := instance.Status != svc.Critical
			if measured && instance.Status != svc.Maintenance && passesForAgent == passes {
				return instance
			}
		}
		if !pause(ctx, askPause) {
			return instance
		}
	}
}
