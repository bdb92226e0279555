package containers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/containers/desired"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// CheckAgent returns an error unless the agent accepts a watcher on this connection.
func CheckAgent(ctx context.Context, agent *client.Client) error {
	_, err := agent.ContainersReport(ctx, api.ContainersReportRequest{})
	return err
}

// memberAddress returns the address that the agent advertises.
func memberAddress(ctx context.Context, agent *client.Client) (netip.Addr, error) {
	status, err := agentstatus.Read(ctx, agent)
	if err != nil {
		return netip.Addr{}, err
	}
	members, err := agent.MembersFiltered(ctx, api.MembersFilteredRequest{Name: regexp.QuoteMeta(status.Name), NoServices: true})
	if err != nil {
		return netip.Addr{}, err
	}
	for _, m := range members {
		if addr, valid := netip.AddrFromSlice(m.Addr); valid && m.Name == status.Name {
			return addr.Unmap(), nil
		}
	}
	return netip.Addr{}, errors.New("the agent has no address yet")
}

// hostOf returns the services of an agent as package desired needs them.
func hostOf(services []api.LocalService, since time.Time) desired.Host {
	h := desired.Host{Registered: map[string]desired.Registration{}, Since: since}
	for _, s := range services {
		_, hasProcess := s.Meta[definition.ProcessMeta]
		switch {
		case s.Configured:
			h.Configured = append(h.Configured, s.Name)
		case desired.Owns(s.Instance):
			h.Registered[s.ID] = registrationOf(s)
		case !hasProcess:
			h.Others = append(h.Others, api.ServiceEndpoint{Service: s.Name, Address: s.Address, Port: s.Port})
		}
	}
	return h
}

func registrationOf(s api.LocalService) desired.Registration {
	r := desired.Registration{Instance: s.Instance}
	for _, c := range s.Checks {
		if c.ID == definition.ContainerCheckID(s.ID) {
			r.Notes = c.Notes
		}
	}
	return r
}

// registrar makes the registrations of the agent equal to the targets. It lasts for one connection, and
// remembers what it has sent on that, so that a change of one container costs only its own requests.
type registrar struct {
	agent *client.Client
	log   hclog.Logger
	host  desired.Host

	// All four are by the ID of the instance.
	sent      map[string]string // the definition
	rejected  map[string]string // why the agent has not accepted it
	reported  map[string]api.ContainerState
	remaining map[string]error // why its deregistration has failed
}

func newRegistrar(agent *client.Client, log hclog.Logger, since time.Time) *registrar {
	return &registrar{
		agent:     agent,
		log:       log,
		host:      desired.Host{Since: since},
		sent:      map[string]string{},
		rejected:  map[string]string{},
		reported:  map[string]api.ContainerState{},
		remaining: map[string]error{},
	}
}

// load reads the registrations of the agent.
func (r *registrar) load(ctx context.Context) error {
	services, err := r.agent.Services(ctx)
	if err != nil {
		return err
	}
	r.host = hostOf(services, r.host.Since)
	return r.report(ctx, api.ContainersReportRequest{}) // only its answer has the former instances
}

// reload is load, and makes apply repeat each registration that the agent has lost or rejected.
func (r *registrar) reload(ctx context.Context) error {
	if err := r.load(ctx); err != nil {
		return err
	}
	for id := range r.sent {
		if _, registered := r.host.Registered[id]; !registered || r.rejected[id] != "" {
			r.forget(id)
		}
	}
	maps.DeleteFunc(r.remaining, func(id string, _ error) bool {
		_, remains := r.host.Registered[id]
		return !remains
	})
	return nil
}

func (r *registrar) forget(id string) {
	delete(r.remaining, id)
	delete(r.sent, id)
	delete(r.rejected, id)
	delete(r.reported, id)
}

// isDue reports whether a target needs a registration.
func (r *registrar) isDue(t desired.Target) bool {
	return t.Instance != nil && r.sent[t.Instance.ID] != t.Instance.Definition
}

// sendChanges registers and deregisters what differs from the targets, and stops after a deadline. It
// deregisters only if the targets are complete. remains means that it has stopped early.
func (r *registrar) sendChanges(ctx context.Context, targets map[string]desired.Target, complete bool, deadline time.Time) (remains bool, err error) {
	// An instance that the agent has rejected altogether needs no deregistration.
	for id := range r.rejected {
		if _, wanted := targets[id]; !wanted {
			r.forget(id)
		}
	}

	if complete {
		if err := r.changeFormer(ctx, r.host.ToRemember(targets), nil); err != nil {
			return false, err
		}
	}

	var ids []string
	for id := range r.host.Registered {
		if _, wanted := targets[id]; !wanted && complete {
			ids = append(ids, id)
		}
	}
	for id, t := range targets {
		if r.isDue(t) {
			ids = append(ids, id)
		}
	}

	for n, id := range smallContainersFirst(ids) {
		if n > 0 && time.Now().After(deadline) {
			return true, nil
		}
		if t, wanted := targets[id]; wanted {
			err = r.register(ctx, *t.Instance)
		} else {
			err = r.deregister(ctx, id)
		}
		if err != nil {
			return false, err
		}
	}
	return false, r.changeFormer(ctx, nil, r.host.ToForget(targets))
}

// changeFormer changes the former instances. An agent with a full disk returns an error, although the change
// is in effect. It warns of that itself, and the registrations must go on.
func (r *registrar) changeFormer(ctx context.Context, remember []api.FormerInstance, forget []string) error {
	if len(remember)+len(forget) == 0 {
		return nil
	}
	err := r.report(ctx, api.ContainersReportRequest{Remember: remember, Forget: forget})
	if !concernsRequest(err) {
		return err
	}
	r.log.Warn("the agent reports an error for former instances", "err", err)
	return r.report(ctx, api.ContainersReportRequest{})
}

// smallContainersFirst sorts the IDs of instances so that none waits for a container with more of them.
func smallContainersFirst(ids []string) []string {
	counts := map[string]int{}
	for _, id := range ids {
		counts[desired.ContainerOf(id)]++
	}
	slices.SortFunc(ids, func(a, b string) int {
		return cmp.Or(counts[desired.ContainerOf(a)]-counts[desired.ContainerOf(b)], strings.Compare(a, b))
	})
	return ids
}

// reportProblems reports the new states that end traffic.
func (r *registrar) reportProblems(ctx context.Context, targets map[string]desired.Target) error {
	return r.reportSome(ctx, r.states(targets, func(s api.ContainerState) bool { return s.Problem != "" && s != r.reported[s.ID] }))
}

// reportChanged reports all new states.
func (r *registrar) reportChanged(ctx context.Context, targets map[string]desired.Target) error {
	return r.reportSome(ctx, r.states(targets, func(s api.ContainerState) bool { return s != r.reported[s.ID] }))
}

func (r *registrar) reportSome(ctx context.Context, states []api.ContainerState) error {
	if len(states) == 0 {
		return nil
	}
	return r.report(ctx, api.ContainersReportRequest{States: states})
}

// reportAll repeats all states, and says what the watcher cannot do. It also shows that the watcher runs.
func (r *registrar) reportAll(ctx context.Context, targets map[string]desired.Target, failure string) error {
	states := r.states(targets, func(api.ContainerState) bool { return true })
	return r.report(ctx, api.ContainersReportRequest{States: states, Failure: &failure})
}

// states returns the selected states of the registered targets.
func (r *registrar) states(targets map[string]desired.Target, selected func(api.ContainerState) bool) (list []api.ContainerState) {
	for id, t := range targets {
		if reason := r.rejected[id]; reason != "" {
			t.State.Problem = reason
		}
		_, registered := r.host.Registered[id]
		tooEarly := t.State.Problem == "" && r.isDue(t) // the agent still has the last process or labels
		if registered && !t.Unknown && !tooEarly && selected(t.State) {
			list = append(list, t.State)
		}
	}
	return list
}

// failures returns the errors of the agent that no instance shows.
func (r *registrar) failures() (texts []string) {
	for _, err := range r.remaining {
		texts = append(texts, err.Error())
	}
	for id, reason := range r.rejected {
		if _, registered := r.host.Registered[id]; !registered {
			texts = append(texts, "cannot register "+id+": "+reason)
		}
	}
	return texts
}

func (r *registrar) report(ctx context.Context, req api.ContainersReportRequest) error {
	resp, err := r.agent.ContainersReport(ctx, req)
	if err != nil {
		return err
	}
	r.host.Configured = resp.Configured
	r.host.Others = resp.Others
	r.host.Former = resp.Former
	for _, s := range req.States {
		r.reported[s.ID] = s
	}
	for _, id := range resp.Unknown { // an operator has deleted or replaced it
		delete(r.host.Registered, id)
		r.forget(id)
	}
	return nil
}

// register registers an instance. If the agent rejects it, an instance without its labels shows why.
func (r *registrar) register(ctx context.Context, i desired.Instance) error {
	r.forget(i.ID)
	rejection, err := r.send(ctx, i)
	if rejection != "" {
		r.rejected[i.ID] = "the agent has rejected the instance: " + rejection
		i.Port = 0 // so that this form never counts as the registration of the whole one
		_, err = r.send(ctx, i.Refuse(rejection))
	}
	if err == nil {
		r.sent[i.ID] = i.Definition
	}
	return err
}

// send returns the text of the agent if that has not registered an instance.
func (r *registrar) send(ctx context.Context, i desired.Instance) (rejection string, err error) {
	_, err = r.agent.ServiceRegister(ctx, api.ServiceRegisterRequest{Definition: []byte(i.Definition), ReplaceChecks: true})
	if err == nil {
		r.log.Info("registered", "id", i.ID, "service", i.Name, "port", i.Port)
		r.host.Registered[i.ID] = i.Registration()
		return "", nil
	}
	if !concernsRequest(err) {
		return "", fmt.Errorf("register %s: %w", i.ID, err)
	}

	// An agent with a full disk returns an error, although the change is in effect.
	r.log.Warn("the agent reports an error for a registration", "id", i.ID, "err", err)
	rejection = err.Error()
	if err := r.load(ctx); err != nil || i.IsRegisteredAs(r.host.Registered[i.ID]) {
		return "", err
	}
	return rejection, nil
}

// deregister deletes an instance. After an error of the agent, the next load shows whether it is gone.
func (r *registrar) deregister(ctx context.Context, id string) error {
	delete(r.host.Registered, id)
	r.forget(id)
	switch err := r.agent.ServiceDeregister(ctx, id); {
	case err == nil:
		r.log.Info("deregistered", "id", id)
	case concernsRequest(err):
		r.log.Warn("the agent reports an error for a deregistration", "id", id, "err", err)
		r.remaining[id] = fmt.Errorf("cannot deregister %s: %w", id, err)
	default:
		return fmt.Errorf("deregister %s: %w", id, err)
	}
	return nil
}

// concernsRequest reports whether an error is about one request, so that others can still succeed.
func concernsRequest(err error) bool {
	_, answered := errors.AsType[*client.RemoteError](err)
	return answered && !errors.Is(err, client.ErrAuth)
}
