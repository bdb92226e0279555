package provider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/listvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/mapvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/setvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/failing"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

// This file has the block rollout of gossip_entry.

const defaultRolloutWait = time.Hour

type rolloutModel struct {
	Service        types.String      `tfsdk:"service"`
	ServiceTags    []string          `tfsdk:"service_tags"`
	Tags           map[string]string `tfsdk:"tags"`
	Names          []string          `tfsdk:"names"`
	Waves          []string          `tfsdk:"waves"`
	MaxUnavailable types.String      `tfsdk:"max_unavailable"`
	By             types.String      `tfsdk:"by"`
	Watch          types.String      `tfsdk:"watch"`
	Timeout        types.String      `tfsdk:"timeout"`
	Drain          types.String      `tfsdk:"drain"`
	NoDrain        types.Bool        `tfsdk:"no_drain"`
	OnFailure      types.String      `tfsdk:"on_failure"`
	IgnoreChecks   []string          `tfsdk:"ignore_checks"`
	PauseAfter     types.Int64       `tfsdk:"pause_after"`
	MaxErrors      types.String      `tfsdk:"max_errors"`
	Force          types.Bool        `tfsdk:"force"`
}

// rolloutBlock is a block, because Terraform drops unknown names inside an attribute without an
// error. A misspelt names or watch would then deploy to more members, or faster.
func rolloutBlock() schema.Block {
	return schema.SingleNestedBlock{
		MarkdownDescription: "Changes the value in waves. Each selected member is drained, runs its handlers, and " +
			"must pass its checks. Otherwise all members return to the stable value, the apply fails, and the state " +
			"keeps that value. Set at least one of `service`, `tags` and `names`; a member must match all of them. " +
			"Changing only this block starts no rollout. Destroying the resource deletes the entry on all members " +
			"at once, unless it is protected.",
		Attributes: rolloutAttributes(),
	}
}

// rolloutAttributes returns the attributes of the block rollout. gossip_deploy has some of them,
// too.
func rolloutAttributes() map[string]schema.Attribute {
	// An empty set is an error: it would select all members, not none.
	set := func(description string) schema.Attribute {
		return schema.SetAttribute{
			ElementType:         types.StringType,
			Optional:            true,
			MarkdownDescription: description,
			Validators:          []validator.Set{validate.NotEmpty(), setvalidator.NoNullValues()},
		}
	}

	return map[string]schema.Attribute{
		"service": optionalString("Selects the members with this service. Without it, all services of a member "+
			"are drained and checked.", stringvalidator.LengthAtLeast(1)),
		"service_tags": set("Selects the instances of `service` with all these tags."),
		"tags":         optionalMap("Selects the members with these tags and exact values.", mapvalidator.NoNullValues()),
		"names":        set("Selects members by node name."),
		"waves": schema.ListAttribute{
			ElementType: types.StringType,
			Optional:    true,
			Validators:  []validator.List{validate.NotEmpty(), listvalidator.NoNullValues()},
			MarkdownDescription: "Cumulative numbers or percentages of the members. The remaining members form a " +
				"last wave. Defaults to `[1, \"25%\", \"100%\"]`.",
		},
		"max_unavailable": optionalString("Number or percentage of the members that change at once; at least one. " +
			"Defaults to `25%`."),
		"by": optionalString("Member tag, such as `zone`. The rollout finishes one of its values before the next."),
		"watch": optionalDuration("Time after each wave in which all updated members must stay healthy. Defaults "+
			"to `10s`.", 0),
		"timeout":  optionalDuration("Time for the handlers and checks of one member. Defaults to `2m`.", time.Millisecond),
		"drain":    optionalDuration("Minimum time of each drain, for clients of DNS and HTTP. Defaults to `1s`.", 0),
		"no_drain": optionalBool("Whether members stay in traffic, as for a graceful reload. Defaults to `false`."),
		"on_failure": optionalString("Action after a failure: `rollback`, or `pause`, which leaves the new value on " +
			"the failed member for inspection. Both fail the apply. Defaults to `rollback`."),
		"ignore_checks": schema.SetAttribute{
			ElementType:         types.StringType,
			Optional:            true,
			Validators:          []validator.Set{setvalidator.NoNullValues()},
			MarkdownDescription: "IDs or names of checks that are expected to change, such as a check of the role.",
		},
		"pause_after": optionalCount("Number of the wave after which the rollout waits for approval. The apply waits, up to "+
			"its timeout, until `gossip rollout resume` gives it.", 1),
		"max_errors": optionalString("Share of requests with 5xx or no answer, such as `5%`, above which an updated member fails, if it " +
			"also has twice the share of the others. Requires `service` and HAProxy. Defaults to `5%` there; " +
			"`100%` turns the test off."),
		"force": optionalBool("Whether to continue where the rollout would refuse or pause to protect traffic. Defaults to `false`."),
	}
}

// optionalTime returns a duration, or nil if the value is null or unknown.
func optionalTime(v types.String) *api.Duration {
	if !known(v) {
		return nil
	}
	return new(api.Duration(duration(v, 0)))
}

// rolloutOptions returns the options of an argument whose values are all known.
func rolloutOptions(ctx context.Context, argument types.Object) (api.RolloutOptions, diag.Diagnostics) {
	var m rolloutModel
	diags := argument.As(ctx, &m, objectOptions)
	return api.RolloutOptions{
		Service:        m.Service.ValueString(),
		ServiceTags:    m.ServiceTags,
		Tags:           m.Tags,
		Members:        m.Names,
		Waves:          strings.Join(m.Waves, ","),
		MaxUnavailable: m.MaxUnavailable.ValueString(),
		By:             m.By.ValueString(),
		Watch:          optionalTime(m.Watch),
		Timeout:        api.Duration(duration(m.Timeout, 0)),
		Drain:          optionalTime(m.Drain),
		NoDrain:        m.NoDrain.ValueBool(),
		OnFailure:      m.OnFailure.ValueString(),
		IgnoreChecks:   m.IgnoreChecks,
		PauseAfter:     int(m.PauseAfter.ValueInt64()),
		MaxErrors:      m.MaxErrors.ValueString(),
		Force:          m.Force.ValueBool(),
	}, diags
}

// ValidateConfig checks the block rollout by the rules of the agent. Unknown values count as not
// set; Terraform validates again when they are known.
func (r *entryResource) ValidateConfig(ctx context.Context, req resource.ValidateConfigRequest, resp *resource.ValidateConfigResponse) {
	var argument types.Object
	resp.Diagnostics.Append(req.Config.GetAttribute(ctx, path.Root("rollout"), &argument)...)
	if !known(argument) {
		return
	}

	// Replace the unknown values by null.
	values := argument.Attributes()
	selectorUnknown := false
	for name, v := range values {
		raw, err := v.ToTerraformValue(ctx)
		if err == nil && !raw.IsFullyKnown() {
			if name == "service" || name == "tags" || name == "names" {
				selectorUnknown = true
			}
			null := tftypes.NewValue(raw.Type(), nil)
			values[name], err = v.Type(ctx).ValueFromTerraform(ctx, null)
		}
		if err != nil {
			addError(&resp.Diagnostics, "The block rollout could not be read", err)
			return
		}
	}

	options, diags := rolloutOptions(ctx, types.ObjectValueMust(argument.AttributeTypes(ctx), values))
	if diags.HasError() {
		return // a null element, which the validator of its attribute reports
	}
	if selectorUnknown {
		options.Service = "unknown" // a placeholder, because a rollout must select members
	}
	if _, err := options.Complete(); err != nil {
		resp.Diagnostics.AddAttributeError(path.Root("rollout"), "The rollout is not valid", explain(err))
	}
}

// rollOut changes the entry by a rollout, waits for it, and returns its last state. Unless the
// value was promoted, it adds an error to c.diags.
func (c *entryChange) rollOut(ctx context.Context) api.Rollout {
	write := c.write
	diags := c.diags
	options, problems := rolloutOptions(ctx, c.plan.Rollout)
	diags.Append(problems...)
	if diags.HasError() {
		return api.Rollout{}
	}

	starting, cancel := operation(ctx, c.timeout)
	defer cancel()
	rollout, err := c.agent.StartRollout(starting, write, options)
	if err != nil && ctx.Err() == nil { // after an interruption, it may have started
		addError(diags, "The rollout could not be started", err)
		return api.Rollout{}
	}
	if err == nil {
		following, cancel := context.WithTimeout(ctx, c.rolloutTimeout)
		defer cancel()
		rollout, err = c.agent.FollowRollout(following, rollout)
	}

	if err != nil && ctx.Err() != nil {
		err = errors.New("the run was interrupted")
	} else if errors.Is(err, context.DeadlineExceeded) {
		err = describeRolloutTimeout(rollout, err)
	}

	concealRollout(&rollout)
	addWarnings(diags, fmt.Sprintf("Warnings of the rollout of %q", write.Key), rolloutWarnings(rollout))
	addOverridden(diags, fmt.Sprintf("the rollout of %q", write.Key), rollout.Overridden)
	notes := rolloutMembers(rollout)
	switch {
	case err != nil:
		diags.AddError("The result of the rollout is not known", explain(err)+"\n\nThe agent continues the rollout, and "+
			"the state keeps the earlier value. Apply again to wait for the result. To return, apply the earlier value, or run "+
			"`"+suggest.Command("gossip rollout abort", write.Key)+"`.")
	case rollout.State != api.RolloutPromoted:
		summary, advice := rolloutFailure(rollout)
		diags.AddError(summary, explain(errors.New("cause: "+rollout.Reason+notes))+"\n\n"+advice+
			" For details, run `"+suggest.Command("gossip rollout status", write.Key)+"`.")
	case notes != "":
		diags.AddWarning(fmt.Sprintf("The rollout of %q could not verify all members", write.Key), explain(fmt.Errorf(
			"the value was promoted, and %d of %d members were updated:%s", rollout.Updated, rollout.Total, notes)))
	}
	return rollout
}

// describeRolloutTimeout returns an error that says how far a rollout had come when the wait for it
// timed out. It returns nil if no agent continues the rollout, because its state is then the result.
func describeRolloutTimeout(rollout api.Rollout, timeoutErr error) error {
	switch {
	case rollout.NoDriver:
		return nil
	case rollout.NeedsApproval:
		return fmt.Errorf("wave %d was not approved within the timeout; to approve it, run `%s`",
			rollout.Wave, suggest.Command("gossip rollout resume", rollout.ID))
	case rollout.ID != "":
		return fmt.Errorf("%d of %d members were updated within the timeout", rollout.Updated, rollout.Total)
	}
	return timeoutErr
}

// rolloutFailure describes a rollout that has stopped without a promotion.
func rolloutFailure(r api.Rollout) (summary, advice string) {
	stable := "The entry keeps its stable value"
	if r.StableVersion == 0 {
		stable = "The entry has no stable value"
	}
	switch {
	case r.State == api.RolloutSuperseded:
		return "The rollout was ended by another write", "All members get the value of that write. Plan again and check the difference."
	case r.State == api.RolloutPaused:
		return "The rollout is paused", stable + ", and some members may run the new one. " +
			"Run `" + suggest.Command("gossip rollout resume", r.ID) + "` or `" +
			suggest.Command("gossip rollout abort", r.ID) + "`, and apply again."
	case r.StableVersion == 0:
		return "The rollout was withdrawn", stable + ", so members may still run the new one. Apply a value that works."
	}
	return "The rollout was rolled back", stable + ", so the next plan shows the change again."
}

// phaseNotes has the phases that a result must name, also if the agent adds no note.
var phaseNotes = map[api.RolloutPhase]string{
	api.PhaseUnchanged:    "no handler or template ran for the key",
	api.PhaseLeft:         "it left or was taken out of traffic, and has not passed",
	api.PhaseWithdrawn:    "it may still run the new value",
	api.PhaseReturnFailed: "it is not healthy with the stable value",
}

// rolloutMembers returns a line for each member with a note, or with an error other than the cause.
func rolloutMembers(r api.Rollout) string {
	const shown = 20
	var lines []string
	for _, m := range r.Members {
		if strings.Contains(r.Reason, m.Name+" failed: "+m.Error) {
			m.Error = ""
		}
		note := cmp.Or(m.Note, phaseNotes[m.Phase])
		if text := strings.Trim(note+"; "+m.Error, "; "); text != "" {
			lines = append(lines, fmt.Sprintf("\n  - %s (%s): %s", m.Name, m.Phase, text))
		}
	}
	if len(lines) > shown {
		lines = append(lines[:shown], fmt.Sprintf("\n  - and %d more", len(lines)-shown))
	}
	return strings.Join(lines, "")
}

// rolloutWarnings returns the warnings of a rollout or deploy. If it was promoted although requests
// fail, as after an outage at its start, the last one says so.
func rolloutWarnings(r api.Rollout) []string {
	if !failing.AfterPromotion(r) {
		return r.Warnings
	}

	text := failing.Clause(r.FailedShare)
	if failing.Revertible(r) {
		text += "; if this change is the cause, revert it in the configuration, and apply again"
	}
	return append(slices.Clip(r.Warnings), text)
}

// warnWritten adds the warnings of a write or a deletion.
func warnWritten(key string, written api.KVWriteResponse, diags *diag.Diagnostics) {
	for _, key := range written.Superseded {
		diags.AddWarning("A rollout was ended", fmt.Sprintf("This change has ended the rollout of %q. All members get it at once.", key))
	}
	addWarnings(diags, fmt.Sprintf("Warnings for the entry %q", key), written.Warnings)
}
