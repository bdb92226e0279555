package containers

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/containers/desired"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/docker"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Values of Row.Status, besides the statuses of instances.
const (
	StatusSkipped      = "skipped"      // the container needs no instance
	StatusUnregistered = "unregistered" // it needs one, and the agent lacks that
)

// Row explains one instance of a container, or why the container has none.
type Row struct {
	Container string `json:"container"`
	Service   string `json:"service,omitempty"`
	ID        string `json:"id,omitempty"`
	Address   string `json:"address,omitempty"`
	Port      uint16 `json:"port,omitempty"`
	Status    string `json:"status"`
	Drain     bool   `json:"drain,omitempty"`
	Reason    string `json:"reason,omitempty"`
}

// Explain compares all containers with the instances of the agent, and changes nothing. The rows are sorted.
func Explain(ctx context.Context, agent *client.Client, dial docker.Dial) ([]Row, error) {
	member, err := memberAddress(ctx, agent)
	if err != nil {
		return nil, err
	}
	services, err := agent.Services(ctx)
	if err != nil {
		return nil, err
	}
	host := hostOf(services, time.Now())

	// A token that may only read gets no former instances. They matter only until the watcher has registered a container.
	resp, err := agent.ContainersReport(ctx, api.ContainersReportRequest{})
	if _, refused := errors.AsType[*client.RemoteError](err); err != nil && !refused {
		return nil, err
	}
	host.Former = resp.Former

	v, err := inspectAll(ctx, dial, member, host)
	if err != nil {
		return nil, err
	}
	targets := desired.Targets(v.all(), host)

	rows := []Row{}
	explained := map[string]bool{} // by the ID of the container
	for id, t := range targets {
		explained[t.Container.ID] = true
		rows = append(rows, targetRow(t, host.Registered[id].Instance))
	}
	for id, registered := range host.Registered {
		if _, wanted := targets[id]; !wanted {
			row := instanceRow(desired.ContainerOf(id), registered.Instance)
			row.Reason = "no container asks for this instance; " + watcherAdvice()
			rows = append(rows, row)
		}
	}
	for id, c := range v.containers {
		rows = append(rows, skippedRows(c, host, explained[id], v.failures[id])...)
	}
	ignored := map[string]string{} // by the name of the container
	for _, c := range v.containers {
		ignored[c.ShortName()] = c.Ignored()
	}
	for n, row := range rows {
		parts := []string{row.Reason, keptRulesAdvice(host.Registered[row.ID]), ignored[row.Container]}
		rows[n].Reason = strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "; ")
	}

	slices.SortFunc(rows, func(a, b Row) int {
		return cmp.Or(strings.Compare(a.Container, b.Container), strings.Compare(a.ID, b.ID), strings.Compare(a.Service, b.Service))
	})
	return rows, nil
}

// inspectAll returns all containers. Those without labels may have variables for Registrator.
func inspectAll(ctx context.Context, dial docker.Dial, member netip.Addr, host desired.Host) (*inventory, error) {
	in := newInspector(dial)
	defer in.docker.Close()
	list, err := listContainers(ctx, in.docker)
	if err != nil {
		return nil, err
	}

	v := newInventory()
	found := make([]*desired.Container, len(list))
	errs := make([]error, len(list))
	var inspecting sync.WaitGroup
	for n, e := range list {
		c := v.add(e.id, e.name)
		inspecting.Go(func() { found[n], errs[n] = in.inspect(ctx, *c) })
	}
	inspecting.Wait()

	for n, e := range list {
		v.noteInspection(e.id, found[n], errs[n], member, host)
	}
	return v, nil
}

// keptRulesAdvice says what an instance needs if it keeps rules of an earlier version, or returns "".
func keptRulesAdvice(r desired.Registration) string {
	kept, _ := definition.ParseKeptRules(r.Notes)
	var advice []string
	if remedy := kept.Remedy(r.ID, r.Name); remedy != "" {
		advice = append(advice, "it keeps the label rules of gossip 0.11.0, so "+remedy)
	}
	if kept.Image {
		advice = append(advice, "the labels of its image count from its next start")
	}
	return strings.Join(advice, "; ")
}

func watcherAdvice() string {
	return "if that lasts, run '" + suggest.Command("gossip containers on") + "', and see 'sudo journalctl -u gossip-containers'"
}

func instanceRow(container string, i service.Instance) Row {
	return Row{
		Container: container,
		Service:   i.Name,
		ID:        i.ID,
		Address:   i.Address,
		Port:      i.Port,
		Status:    string(i.Status),
		Drain:     i.Drain,
		Reason:    i.Output,
	}
}

// targetRow explains a target. registered is the zero value if the agent lacks it.
func targetRow(t desired.Target, registered service.Instance) Row {
	i := t.Instance
	if i == nil || (registered.ID != "" && registered.Meta[definition.ProcessMeta] == t.Container.Process) {
		return instanceRow(t.Container.ShortName(), registered)
	}
	return Row{
		Container: t.Container.ShortName(),
		Service:   i.Name,
		ID:        i.ID,
		Address:   i.Address,
		Port:      i.Port,
		Status:    StatusUnregistered,
		Reason:    cmp.Or(i.Refused, "the watcher has not registered it; "+watcherAdvice()),
	}
}

// skippedRows explains the services of a container that the host publishes in another way, or else why a
// container has no target. failure is the error of its inspection.
func skippedRows(c *desired.Container, host desired.Host, hasTarget bool, failure error) (rows []Row) {
	row := Row{Container: c.ShortName(), Status: StatusSkipped}
	for _, i := range c.Offer.Instances {
		if reason := host.Replaces(&i); reason != "" {
			row.Service = i.Name
			row.Reason = reason
			rows = append(rows, row)
		}
	}
	if hasTarget || len(rows) > 0 {
		return rows
	}

	switch {
	case failure != nil:
		row.Status = StatusUnregistered
		row.Reason = failure.Error()
	case c.Offer.Skipped != "":
		row.Reason = c.Offer.Skipped
	case c.Process == "":
		row.Reason = "it does not run"
	default:
		row.Status = StatusUnregistered
		row.Reason = desired.ImageGone
	}
	return []Row{row}
}
