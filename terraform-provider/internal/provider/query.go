package provider

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/mapvalidator"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/session"
	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

// This file has what the resource gossip_query, the action gossip_query and the gate of
// gossip_event share.

const (
	defaultQueryTimeout  = 30 * time.Second // for the whole operation
	defaultQueryResponse = 5 * time.Second  // for the responses
)

// queryAttributes returns the attributes that the resource and the action gossip_query share. The
// gate uses some of them.
func queryAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"name": schema.StringAttribute{
			Required: true,
			MarkdownDescription: "Name of the query. Handlers subscribe to it as `query:NAME`; their output is the " +
				"response.",
			Validators: []validator.String{validate.QueryName()},
		},
		"payload": optionalString("Payload as text. Handlers read it from standard input."),
		"filter_nodes": schema.SetAttribute{
			ElementType:         types.StringType,
			Optional:            true,
			MarkdownDescription: "Names of the nodes to query. Defaults to all.",
		},
		"filter_tags": optionalMap("Tags of the members to query. Each value is a regular expression that must match "+
			"the whole tag value. Defaults to all members.", mapvalidator.ValueStringsAre(validate.NameRegex())),
		"query_timeout": optionalDuration("How long to wait for responses. The query ends early if all members have "+
			"responded. Defaults to `5s`.", time.Millisecond),
		"min_responses": optionalCount("Minimum number of members that must respond. If fewer do, the operation fails. "+
			"Otherwise a warning names the missing members. Without it, the operation fails if a handler fails, or if no "+
			"member responds.", 0),
	}
}

// queryArguments are the arguments that the resource and the action gossip_query share.
type queryArguments struct {
	Name         types.String `tfsdk:"name"`
	Payload      types.String `tfsdk:"payload"`
	FilterNodes  types.Set    `tfsdk:"filter_nodes"`
	FilterTags   types.Map    `tfsdk:"filter_tags"`
	QueryTimeout types.String `tfsdk:"query_timeout"`
	MinResponses types.Int64  `tfsdk:"min_responses"`
}

// query returns the query to send.
func (a queryArguments) query() api.QueryRequest {
	query := api.QueryRequest{
		Name:        a.Name.ValueString(),
		Payload:     []byte(a.Payload.ValueString()),
		FilterNodes: elements(a.FilterNodes),
		Timeout:     duration(a.QueryTimeout, defaultQueryResponse),
		Reasons:     a.MinResponses.IsNull(),
	}
	slices.Sort(query.FilterNodes)
	query.FilterTags, _ = mapElements(a.FilterTags)
	return query
}

// defaultTimeout returns the default time for the whole operation.
func (a queryArguments) defaultTimeout() time.Duration {
	return max(defaultQueryTimeout, a.query().Timeout+defaultRequestTimeout)
}

// checkResponses returns an error if fewer members than min_responses responded. Without that
// argument, the rule is that of checkHandlers.
func (a queryArguments) checkResponses(result queryResult) error {
	queried := result.queried
	responses := result.Responses
	least := a.MinResponses.ValueInt64()
	switch {
	case a.MinResponses.IsNull():
		return a.checkHandlers(result)
	case int64(len(responses)) >= least:
		return nil
	case len(queried) == 0:
		return fmt.Errorf("no alive member matches the filters, but min_responses is %d", least)
	}
	responded := "none"
	if len(responses) > 0 {
		responded = strings.Join(slices.Sorted(maps.Keys(responses)), ", ")
	}
	return fmt.Errorf("%d of %d members responded within %s, but min_responses is %d; responded: %s. "+
		"Check that the other members have a handler for query:%s",
		len(responses), len(queried), a.query().Timeout, least, responded, a.Name.ValueString())
}

// checkHandlers returns an error if a handler has failed, or if no member has responded.
func (a queryArguments) checkHandlers(result queryResult) error {
	const optOut = "If that is expected, set `min_responses` to the number of responses that you need"
	switch {
	case len(result.Failed) > 0:
		return fmt.Errorf("the handler failed on %d of %d members: %s.\n\n%s %s",
			len(result.Failed), len(result.queried), strings.Join(sortedUnique(result.Failed), ", "), adviceWhy, optOut)
	case len(result.queried) == 0:
		return errors.New("no alive member matches the filters. " + optOut)
	case len(result.Responses) == 0:
		return fmt.Errorf("none of %d members responded within %s. Check that they have a handler for query:%s, and "+
			"that it prints a response. %s", len(result.queried), a.query().Timeout, a.Name.ValueString(), optOut)
	}
	return nil
}

// queryResult is the result of sendQuery.
type queryResult struct {
	session.Answers
	queried []string          // the alive members that match the filters
	skipped map[string]string // the reason for each member that was meant, but not queried
}

// sendQuery sends a query to the alive members that match its filters, until all have responded or
// the query times out. onResponse may be nil. If no member matches, nothing is sent.
func (sh *shared) sendQuery(
	ctx context.Context, query api.QueryRequest, onResponse func(node string, payload []byte),
) (queryResult, error) {
	filter, err := aliveWithTags(query.FilterTags)
	if err != nil {
		return queryResult{}, err
	}
	view, err := sh.agent.ViewOf(ctx, filter.Services()...)
	if err != nil {
		return queryResult{}, err
	}

	result := selectRecipients(view, filter, query.FilterNodes)
	if len(result.queried) > 0 {
		result.Answers, err = sh.agent.Query(ctx, query, result.queried, onResponse)
	}
	return result, err
}

// selectRecipients returns a result without responses. A member that has left counts as skipped
// only if nodes names it.
func selectRecipients(view membership.View, filter membership.Filter, nodes []string) queryResult {
	result := queryResult{skipped: map[string]string{}}
	for _, name := range nodes {
		if _, listed := view.Member(name); !listed {
			result.skipped[name] = "not a member"
		}
	}

	filter.Statuses = membership.Statuses()
	for _, member := range filter.Select(view.Members) {
		named := slices.Contains(nodes, member.Name)
		switch {
		case len(nodes) > 0 && !named:
			// The query is for other nodes.
		case member.Status == membership.Alive:
			result.queried = append(result.queried, member.Name)
		case member.Status == membership.Failed, named:
			result.skipped[member.Name] = member.Status
		}
	}
	return result
}

// warnMissing names the members that the query was meant for, but that have not responded.
func (r queryResult) warnMissing(query string, diags *diag.Diagnostics) {
	if len(r.queried) == 0 {
		diags.AddWarning(fmt.Sprintf("The query %q was not sent", query),
			"No alive member matches the filters.")
	}

	missing := maps.Clone(r.skipped)
	for _, name := range r.queried {
		if _, responded := r.Responses[name]; !responded {
			missing[name] = "no response"
		}
	}
	if len(missing) > 0 {
		diags.AddWarning(fmt.Sprintf("Not all members have responded to the query %q", query),
			"These members are missing:\n"+printable(strings.Join(faultLines(missing), "\n"))+
				"\n\nA member responds only if its handler succeeds in time, with output. "+
				"Exclude members without a handler by `filter_tags` or `filter_nodes`.")
	}
}

// aliveWithTags returns the filter for the argument filter_tags.
func aliveWithTags(tags map[string]string) (filter membership.Filter, err error) {
	filter = membership.Filter{Statuses: []string{membership.Alive}, TagRegex: map[string]*regexp.Regexp{}}
	for key, expr := range tags { // a missing tag is empty (Serf reference 2.9)
		if filter.TagRegex[key], err = membership.CompileName(expr); err != nil {
			return filter, fmt.Errorf("filter of the tag %s: %w", key, err)
		}
	}
	return filter, nil
}
