package provider

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// This file has what data sources and resources that select members share.

// memberModel is a member in results.
type memberModel struct {
	Name     string            `tfsdk:"name"`
	Address  string            `tfsdk:"address"`
	Port     int64             `tfsdk:"port"`
	Status   string            `tfsdk:"status"`
	Tags     map[string]string `tfsdk:"tags"`
	Protocol int64             `tfsdk:"protocol"`
	Services []string          `tfsdk:"services"`
}

func newMemberModel(m membership.Member) memberModel {
	return memberModel{
		Name:     m.Name,
		Address:  m.Endpoint.Addr().String(),
		Port:     int64(m.Endpoint.Port()),
		Status:   m.Status,
		Tags:     m.Tags,
		Protocol: m.Protocol,
		Services: serviceNames(m),
	}
}

// serviceNames returns the names of the services that a member offers, in any status.
func serviceNames(m membership.Member) []string {
	names := make([]string, 0, len(m.Services))
	for _, i := range m.Services {
		names = append(names, i.Name)
	}
	return slices.Compact(names)
}

const (
	descName         = "Node name, unique in the cluster."
	descObserver     = "Node name of the agent that responded."
	descRequiredTags = "Required tags with their exact values."
)

// memberAttributes returns the attributes of a member in results.
func memberAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"name":     computedString(descName),
		"address":  computedString("Gossip IP address of the member."),
		"port":     computedInt64("Gossip port of the member."),
		"status":   computedString("Status: `alive`, `leaving`, `left` or `failed`."),
		"tags":     computedMap(types.StringType, "Tags of the member."),
		"protocol": computedInt64("Serf protocol version of the member."),
		"services": computedStrings("Names of the services that the member offers, sorted. Includes " +
			"services that are critical, draining or in maintenance."),
	}
}

const (
	descStableFor = "How long the members must stay unchanged, such as `5s`. Defaults to `0s`."
	minPoll       = 10 * time.Millisecond
)

// waitAttribute returns the argument wait. Without a description of min, it has no min.
func waitAttribute(description, minimum string) schema.Attribute {
	attributes := map[string]schema.Attribute{
		"stable_for": optionalDuration(descStableFor, 0),
		"poll":       optionalDuration("Interval between two checks. Defaults to `500ms`.", minPoll),
		"timeout":    optionalDuration("Maximum time to wait. The argument `timeouts` also limits it.", time.Millisecond),
	}
	if minimum != "" {
		attributes["min"] = optionalCount(minimum, 0)
	}
	return optionalObject(description, attributes)
}

// waitCondition returns the condition of the argument wait, or nil without the argument.
func waitCondition(argument types.Object) *membership.Wait {
	if !known(argument) {
		return nil
	}
	least, _ := argument.Attributes()["min"].(types.Int64)
	return &membership.Wait{
		Min:       least.ValueInt64(),
		StableFor: objectDuration(argument, "stable_for", 0),
		Poll:      objectDuration(argument, "poll", membership.DefaultPoll),
		Timeout:   objectDuration(argument, "timeout", 0),
	}
}

// guardModel is the argument guard.
type guardModel struct {
	MinAlive       types.Int64  `tfsdk:"min_alive"`
	MaxViewAge     types.String `tfsdk:"max_view_age"`
	RefuseIsolated types.Bool   `tfsdk:"refuse_isolated"`
}

// rule returns the guard, also without the argument.
func (m *guardModel) rule() membership.Guard {
	if m == nil {
		return membership.Guard{RefuseIsolated: true}
	}
	return membership.Guard{
		MinAlive:       m.MinAlive.ValueInt64(),
		MaxAge:         duration(m.MaxViewAge, 0),
		RefuseIsolated: m.RefuseIsolated.IsNull() || m.RefuseIsolated.ValueBool(),
	}
}

func guardAttribute() schema.Attribute {
	return optionalObject("When to return an error instead of a member list that is probably wrong.", map[string]schema.Attribute{
		"min_alive": optionalCount("Minimum number of alive members that the agent must see in "+
			"total, including itself. Defaults to `0`.", 0),
		"max_view_age": optionalDuration("Maximum time since the agent last heard from another "+
			"member, such as `10s`. Serf agents do not report this time and always pass. Defaults "+
			"to no limit.", time.Millisecond),
		"refuse_isolated": optionalBool("Whether to reject the member list of an agent that is " +
			"isolated or has not joined yet. An agent that sees all other members as failed " +
			"counts as isolated. For services, this also rejects a site that is stale or down. Defaults to `true`, also without `guard`."),
	})
}

// aliveMembers returns the members of a view that are alive.
func aliveMembers(view membership.View) []membership.Member {
	alive := membership.Filter{Statuses: []string{membership.Alive}}
	return alive.Select(view.Members)
}

// checkGuard returns an error if guard rejects the member list of the agent.
func checkGuard(ctx context.Context, agent *session.Agent, guard membership.Guard) error {
	if err := awaitMembers(ctx, agent, guard); err != nil {
		return err
	}
	view, err := agent.Overview(ctx)
	if err == nil && view.Partial && guard.Check(view) != nil {
		view, err = agent.AddMembers(ctx, view)
	}
	if err != nil {
		return err
	}
	return guard.Check(view)
}

// awaitMembers waits for an agent that still boots, if ctx allows that. Without refuse_isolated, the
// list of such an agent is accepted.
func awaitMembers(ctx context.Context, agent *session.Agent, guard membership.Guard) error {
	if !guard.RefuseIsolated || !session.MayWait(ctx) {
		return nil
	}
	_, err := agent.AwaitSynced(ctx, session.RequireEntries)
	return err
}

// selectMembers returns the view of the agent with all members, and those that match the filter.
// Unless wait is nil, it waits for that condition. It fails if guard rejects the view, or if the token
// may not read a service of the filter.
func selectMembers(
	ctx context.Context, agent *session.Agent, wait *membership.Wait, guard membership.Guard, filter membership.Filter,
) (membership.View, []membership.Member, error) {
	readAll := func(ctx context.Context, filter membership.Filter) (membership.View, error) {
		return agent.ViewOf(ctx, filter.Services()...)
	}
	return selectFrom(ctx, agent, readAll, wait, guard, filter)
}

// viewReader reads a view with the nodes of a filter. It fails if the token may not read their services.
type viewReader func(context.Context, membership.Filter) (membership.View, error)

// selectFrom reads a view with from, and returns it with the members that match the filter. It
// fails if guard rejects the view, or if the token may not read the services of the filter. Unless
// wait is nil, it repeats the read until that condition is met. With an error, it returns the last
// view that it has read.
func selectFrom(
	ctx context.Context, agent *session.Agent, from viewReader,
	wait *membership.Wait, guard membership.Guard, filter membership.Filter,
) (membership.View, []membership.Member, error) {
	enough := int64(1)
	if wait != nil {
		enough = max(wait.Min, 1)
	}

	var last membership.View
	read := func(ctx context.Context) (membership.View, error) {
		view, err := from(ctx, filter)

		// All members are needed only to count them for the guard, and to explain a failure.
		if err == nil && view.Partial && (guard.Check(view) != nil || int64(len(filter.SelectIn(view))) < enough) {
			view, err = agent.AddMembers(ctx, view)
		}
		if err == nil {
			last = view
		}
		return view, err
	}

	if wait != nil {
		_, selected, err := wait.Until(ctx, read, guard, filter)
		return last, selected, err
	}

	if err := awaitMembers(ctx, agent, guard); err != nil {
		return last, nil, err
	}
	view, err := read(ctx)
	if err != nil {
		return view, nil, err
	}
	return view, filter.SelectIn(view), guard.Check(view)
}

// warnOfScope reports that the tags and services of members lack what the token may not read.
func warnOfScope(diags *diag.Diagnostics, view membership.View) {
	if view.Scope != "" {
		cause := errors.New("the token may read only these services: " + view.Scope +
			". The results lack all others, and the tags that publish them. To select by a service, use gossip_service")
		diags.AddWarning("Tags and services of members may be missing", explain(cause))
	}
}

// sortedUnique returns the names sorted and without duplicates. The result is never nil.
func sortedUnique(names []string) []string {
	names = append([]string{}, names...)
	slices.Sort(names)
	return slices.Compact(names)
}
