package provider

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/float64validator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/poll"
	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

const (
	defaultGateExpect   = "ok"
	defaultGateTimeout  = time.Minute
	defaultGateInterval = 2 * time.Second
)

// gateModel is the argument gate of gossip_event: a query that is repeated until enough members
// respond as expected.
type gateModel struct {
	Query        types.String  `tfsdk:"query"`
	Payload      types.String  `tfsdk:"payload"`
	FilterTags   types.Map     `tfsdk:"filter_tags"`
	Expect       types.String  `tfsdk:"expect"`
	ExpectRegex  types.String  `tfsdk:"expect_regex"`
	MinResponses types.Int64   `tfsdk:"min_responses"`
	MinPercent   types.Float64 `tfsdk:"min_percent"`
	Timeout      types.String  `tfsdk:"timeout"`
	QueryTimeout types.String  `tfsdk:"query_timeout"`
	Interval     types.String  `tfsdk:"interval"`
}

func gateAttribute() schema.Attribute {
	query := queryAttributes()
	return optionalObject("After the event, repeats a query until enough members respond as expected, for example with "+
		"the new release. If too few do so in time, the apply fails and lists the other members. Changing only `gate` "+
		"neither fires the event nor repeats the query.", map[string]schema.Attribute{
		"query":       query["name"],
		"payload":     query["payload"],
		"filter_tags": query["filter_tags"],
		"expect": optionalString("Expected response, compared as text. White space around responses is ignored. "+
			"Defaults to `"+defaultGateExpect+"`.", expectWarning{}),
		"expect_regex": optionalString("Regular expression (RE2) that must match the whole response. Use it instead of "+
			"`expect`. White space around responses is ignored.",
			validate.NameRegex(), stringvalidator.ConflictsWith(path.MatchRelative().AtParent().AtName("expect"))),
		"min_responses": optionalCount("Minimum number of members that must respond as expected. Without "+
			"`min_responses` and `min_percent`, all members must.", 1),
		"min_percent": schema.Float64Attribute{
			Optional: true,
			MarkdownDescription: "Minimum percentage of the queried members that must respond as expected. At least one " +
				"member always must.",
			Validators: []validator.Float64{float64validator.Between(0, 100)},
		},
		"timeout": optionalDuration("How long to repeat the query. A query in progress is completed. Defaults to `1m`.",
			time.Millisecond),
		"query_timeout": query["query_timeout"],
		"interval":      optionalDuration("Pause between two queries. Defaults to `2s`.", minPoll),
	})
}

// rule returns the rule that responses must meet.
func (m *gateModel) rule() (gateRule, error) {
	expect := regexp.QuoteMeta(defaultGateExpect)
	switch {
	case known(m.ExpectRegex):
		expect = m.ExpectRegex.ValueString()
	case known(m.Expect):
		expect = regexp.QuoteMeta(strings.TrimSpace(m.Expect.ValueString()))
		if regex, _ := classifyExpect(m.Expect.ValueString()); regex {
			expect += "|" + m.Expect.ValueString()
		}
	}
	expression, err := membership.CompileName(expect)
	return gateRule{
		expect: expression, minCount: int(m.MinResponses.ValueInt64()), minPercent: m.MinPercent.ValueFloat64(),
	}, err
}

// wait repeats the query until enough members respond as expected, and returns their names. It
// continues if the agent cannot be reached, since a deploy may restart it. At the timeout it
// returns a [*gateError].
func (m *gateModel) wait(ctx context.Context, sh *shared) ([]string, error) {
	rule, err := m.rule()
	if err != nil {
		return nil, err
	}
	query := queryArguments{
		Name: m.Query, Payload: m.Payload, FilterTags: m.FilterTags, QueryTimeout: m.QueryTimeout,
	}.query()
	ctx, cancel := context.WithTimeout(ctx, duration(m.Timeout, defaultGateTimeout))
	defer cancel()
	var result *gateResult
	err = poll.Until(ctx, duration(m.Interval, defaultGateInterval), query.Timeout+poll.MinTry, func(ctx context.Context) (bool, error) {
		queried, responses, err := sh.sendQuery(ctx, query, nil)
		if err != nil {
			return false, err
		}
		latest := rule.evaluate(queried, responses)
		result = &latest
		return result.passed(), nil
	})
	var end *poll.Error
	switch {
	case err == nil:
		return result.expected, nil
	case errors.As(err, &end):
		return nil, &gateError{query.Name, result, end}
	default:
		return nil, err
	}
}

// gateError reports that too few members responded as expected in time.
type gateError struct {
	query  string
	result *gateResult // of the last query that was completed, or nil
	end    *poll.Error
}

func (e *gateError) Error() string {
	elapsed := e.end.Elapsed.Round(100 * time.Millisecond)
	switch {
	case errors.Is(e.end.Cause, context.Canceled):
		return fmt.Sprintf("interrupted after %s while waiting for responses to the query %q", elapsed, e.query)
	case e.result == nil:
		return fmt.Sprintf("the query %q failed for %s: %v", e.query, elapsed, e.end.Last)
	}
	text := fmt.Sprintf("result of the query %q after %s: %s", e.query, elapsed, e.result)
	if e.end.Last != nil {
		text += fmt.Sprintf("\nLater queries failed: %v", e.end.Last)
	}
	return text
}

func (e *gateError) Unwrap() error { return e.end }
