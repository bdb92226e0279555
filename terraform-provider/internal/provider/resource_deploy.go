package provider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/booldefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// This file has gossip_deploy. ../session/deploy.go waits for min_hosts, and
// resource_deploy_test.go tests that wait, and that a bad release fails the apply.

// defaultHostsWait is enough for new hosts to install their packages.
const defaultHostsWait = 10 * time.Minute

// deployResource is the resource gossip_deploy.
type deployResource struct{ resourceBase }

func newDeployResource() resource.Resource { return &deployResource{resourceBase{name: "deploy"}} }

type deployModel struct {
	Service      types.String `tfsdk:"service"`
	Release      types.String `tfsdk:"release"`
	FilesDir     types.String `tfsdk:"files_dir"`
	KeyFile      types.String `tfsdk:"key_file"`
	FilesID      types.String `tfsdk:"files_id"`
	Waves        types.List   `tfsdk:"waves"`
	Watch        types.String `tfsdk:"watch"`
	Timeout      types.String `tfsdk:"timeout"`
	Drain        types.String `tfsdk:"drain"`
	PauseAfter   types.Int64  `tfsdk:"pause_after"`
	MaxErrors    types.String `tfsdk:"max_errors"`
	Force        types.Bool   `tfsdk:"force"`
	Overwrite    types.Bool   `tfsdk:"overwrite"`
	MinHosts     types.Int64  `tfsdk:"min_hosts"`
	WaitForHosts types.String `tfsdk:"wait_for_hosts"`
	Timeouts     types.Object `tfsdk:"timeouts"`
	Complete     types.Bool   `tfsdk:"complete"`
}

func (r *deployResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	attributes := map[string]schema.Attribute{
		"service": schema.StringAttribute{
			Required:            true,
			MarkdownDescription: "Name of the service. Prepare its hosts with `gossip service init`.",
			Validators:          []validator.String{stringvalidator.LengthAtLeast(1)},
			PlanModifiers:       []planmodifier.String{stringplanmodifier.RequiresReplace()},
		},
		"release": schema.StringAttribute{
			Required:            true,
			MarkdownDescription: "A name, a tag or `TAG@sha256:DIGEST`, but not `latest`.",
		},
		"files_dir": optionalString("Path of a directory whose files are part of the release. Requires `key_file`. "+
			"The plan and the apply must find the same files.", stringvalidator.LengthAtLeast(1)),
		"key_file": optionalString("Path of the deploy key that `gossip service keygen` has written. Requires `files_dir`.",
			stringvalidator.LengthAtLeast(1)),
		"files_id": schema.StringAttribute{
			Computed:            true,
			MarkdownDescription: "ID of the files and their key, or null without files. It is no secret.",
		},
		"max_errors": optionalString("Share of failed requests, such as `2%`, above which an updated host fails. If set, " +
			"HAProxy must count them. Defaults to `5%` where it does. `100%` accepts all failed requests, and needs no HAProxy."),
		"force": optionalBool("Whether to override the guards that protect traffic and data, as `gossip deploy -force` does. " +
			"A warning names each guard that applied. Defaults to `false`."),
		"overwrite": optionalBool("Whether to deploy even if the cluster has another release that the plan did not show, as in " +
			"a pipeline that keeps no state. A warning names that release. If `false`, this is an error. Defaults to `false`."),
		"min_hosts": optionalCount("Number of hosts that must have the service before the first apply deploys. Hosts that "+
			"come later install the release by themselves, and the apply does not check them. An update with fewer hosts only warns. "+
			"Defaults to `1`.", 1),
		"wait_for_hosts": optionalDuration("Time in which the hosts must get the service, its check and its handler, "+
			"as after a boot. Meanwhile, `TF_LOG=warn` shows what the deploy waits for. Defaults to `10m`.", 0),
		"timeouts": timeoutsAttribute(map[string]string{
			"create": "Timeout for the first deploy. Defaults to 1h.",
			"update": "Timeout for each later deploy. Defaults to 1h.",
		}),
		"complete": schema.BoolAttribute{
			Computed: true,
			Default:  booldefault.StaticBool(true),
			MarkdownDescription: "Whether the hosts run the release and pass their checks, and no deploy is in progress. " +
				"If not, the next apply deploys again.",
		},
	}
	attributes["timeout"] = optionalDuration("Time for the handlers and checks of one member. "+
		"If 16 other rollouts are running, the deploy also waits this long for its start. Defaults to `2m`.", time.Millisecond)

	shared := rolloutAttributes()
	for _, name := range []string{"waves", "watch", "drain", "pause_after"} {
		attributes[name] = shared[name]
	}

	resp.Schema = schema.Schema{
		MarkdownDescription: "Deploys a release to the hosts of a service, as `gossip deploy` does. The apply succeeds only " +
			"if each host that is up, and not in maintenance, has the release and passes its checks. After a failure, the " +
			"hosts return to the previous release. If something else has deployed another release, or is deploying one, the " +
			"next plan shows that, and its apply replaces it. If that happens after the plan, an update fails. Creating " +
			"the resource fails if the cluster has another release: import it, or set `overwrite`. Destroying " +
			"the resource changes nothing in the cluster." + descChoice,
		Attributes: attributes,
	}
}

// request returns the deploy of a model, without its files. Unknown values count as not set.
func (m deployModel) request() session.DeployRequest {
	waves := elements(m.Waves)
	return session.DeployRequest{
		Service: m.Service.ValueString(),
		Release: m.Release.ValueString(),
		Options: api.RolloutOptions{
			Waves:      strings.Join(waves, ","),
			Watch:      optionalTime(m.Watch),
			Timeout:    api.Duration(duration(m.Timeout, 0)),
			Drain:      optionalTime(m.Drain),
			PauseAfter: int(m.PauseAfter.ValueInt64()),
			MaxErrors:  m.MaxErrors.ValueString(),
			Force:      m.Force.ValueBool(),
		},
		AwaitHosts:    duration(m.WaitForHosts, defaultHostsWait),
		AwaitApproval: true,
	}
}

// ValidateConfig applies the rules of the command. Terraform validates again when all values are known.
func (r *deployResource) ValidateConfig(ctx context.Context, req resource.ValidateConfigRequest, resp *resource.ValidateConfigResponse) {
	var config deployModel
	resp.Diagnostics.Append(req.Config.Get(ctx, &config)...)
	if resp.Diagnostics.HasError() {
		return
	}

	// Use a placeholder for required values that are not known yet.
	for _, v := range []*types.String{&config.Service, &config.Release} {
		if !known(*v) {
			*v = types.StringValue("unknown")
		}
	}
	if err := cmp.Or(config.checkFiles(), config.request().Check()); err != nil {
		addError(&resp.Diagnostics, "The deploy is not valid", err)
	}
}

func (r *deployResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var plan deployModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	if resp.Diagnostics.HasError() {
		return
	}
	request := plan.request()
	request.MinHosts = int(plan.MinHosts.ValueInt64())

	// The plan of a replacement has shown the release of the destroyed resource.
	destroyed, _ := r.destroyedReleases.Load(request.Service)
	shown, _ := destroyed.([]string)
	if r.deploy(ctx, &plan, request, "create", shown, &resp.Diagnostics) {
		resp.Diagnostics.Append(resp.State.Set(ctx, &plan)...)
	}
}

// Update deploys the release of the plan. After a failure, the state keeps the earlier release.
func (r *deployResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	var plan, state deployModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	if resp.Diagnostics.HasError() {
		return
	}

	shown := append(loadPending(ctx, req.Private, &resp.Diagnostics), state.releaseName())
	if r.deploy(ctx, &plan, plan.request(), "update", shown, &resp.Diagnostics) {
		savePending(ctx, resp.Private, nil, &resp.Diagnostics)
		resp.Diagnostics.Append(resp.State.Set(ctx, &plan)...)
	} else {
		// The hosts may run either release. Mark the state as incomplete, so that the earlier
		// release is applied again, also without a refresh.
		savePending(ctx, resp.Private, append(shown, plan.releaseName()), &resp.Diagnostics)
		resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root("complete"), false)...)
	}
}

func (m deployModel) releaseName() string {
	return releaseName(m.Release.ValueString(), m.FilesID.ValueString())
}

func releaseName(tag, files string) string {
	if files == "" {
		return cmp.Or(tag, "an unknown release")
	}
	return tag + " with the files " + files
}

// pendingReleases returns the release of a deploy that has not ended, if any.
func pendingReleases(status api.DeployStatus) []string {
	if d := status.Unfinished(); d != nil {
		return []string{releaseName(d.Release, d.Files)}
	}
	return nil
}

// deploy deploys the release of the plan, and reports whether the hosts run it. It sets
// plan.FilesID if that is unknown. action is "create" or "update". shown has the releases that the
// plan has shown; if the cluster has yet another one, the deploy fails, unless it has overwrite.
func (r *deployResource) deploy(
	runCtx context.Context, plan *deployModel, req session.DeployRequest, action string, shown []string,
	diags *diag.Diagnostics,
) bool {
	r.applying.Store(true)
	id, err := plan.addFiles(&req)
	if err != nil {
		addError(diags, "The files cannot be deployed", err)
		return false
	}
	if plan.FilesID.IsUnknown() {
		plan.FilesID = id
	}

	timeout := objectDuration(plan.Timeouts, action, defaultRolloutWait)
	ctx, cancel := operation(runCtx, timeout)
	defer cancel()
	expected := expectation{
		object:    fmt.Sprintf("the release of %q", req.Service),
		create:    action == "create",
		overwrite: plan.Overwrite.ValueBool(),
		remedy: fmt.Sprintf("To see the difference in a plan, import it: `terraform import gossip_deploy.NAME %s`. "+
			"To deploy %s in its place, set `overwrite = true`", req.Service, req.Release),
		values: append([]string{plan.releaseName()}, shown...),
		diags:  diags,
	}
	result, err := r.agent.Deploy(ctx, req, plan.FilesID.ValueString(), func(status api.DeployStatus, lone bool) error {
		if err := r.order.mayWrite(lone); err != nil {
			return err
		}
		found := pendingReleases(status)
		if status.Release != "" {
			found = append(found, releaseName(status.Release, status.Files))
		}
		return expected.check(found...)
	})

	warnings := deployWarnings(result)
	if err == nil {
		warnings = append(warnings, remainingGaps(result.Hosts, plan.MinHosts.ValueInt64())...)
	}
	addWarnings(diags, fmt.Sprintf("Warnings of the deploy of %q", req.Service), warnings)
	addOverridden(diags, fmt.Sprintf("the deploy of %q", req.Service), result.Overridden)
	if err == nil {
		return true
	}

	details := "For details, run `" + suggest.Command("gossip deploy", req.Service) + "`."
	if ctx.Err() == nil {
		diags.AddError("The deploy has not succeeded", explain(err)+plan.logText(result)+"\n\n"+details)
		return false
	}

	// The timeout or an interruption has ended the wait, but the deploy may still be running.
	if runCtx.Err() != nil {
		err = errors.New("the run was interrupted")
	} else {
		err = fmt.Errorf("the timeout of %v has passed: %w", timeout, err)
	}
	diags.AddError("The result of the deploy is not known", explain(err)+"\n\nA deploy that has started continues. "+
		"Apply again to wait for its result, or apply the earlier release to return. "+details)
	return false
}

// deployWarnings returns the warnings of the rollout, and the hosts that were left out.
func deployWarnings(result session.DeployResult) (warnings []string) {
	if result.Rollout != nil {
		warnings = rolloutWarnings(*result.Rollout)
	}
	for _, h := range result.Hosts {
		if h.State.LeftOut() {
			warnings = append(warnings, fmt.Sprintf("the host %s was left out: %s", h.Name, h.State))
		}
	}
	return warnings
}

// remainingGaps returns what a successful deploy has not changed on its hosts. It also reports too
// few hosts, because only a creation waits for min_hosts.
func remainingGaps(hosts []api.DeployHost, minHosts int64) (warnings []string) {
	for _, h := range hosts {
		if h.State.LeftOut() {
			continue
		}
		for _, drift := range h.Drift() {
			warnings = append(warnings, strings.TrimSuffix(fmt.Sprintf("on %s, %s; %s", h.Name, drift.Text, drift.Remedy), "; "))
		}
	}

	if int64(len(hosts)) < minHosts {
		warnings = append(warnings, fmt.Sprintf("only %d hosts have the service, but min_hosts is %d; "+
			"hosts that come later install the release by themselves, and the apply does not check them", len(hosts), minHosts))
	}
	return warnings
}

// Read updates the state with the present release of the service, and warns if its deploy is not
// complete. If the service has no release, it removes the resource from the state.
func (r *deployResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var state deployModel
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	if resp.Diagnostics.HasError() {
		return
	}

	status, err := r.agent.DeployStatus(ctx, state.Service.ValueString())
	if err == nil && status.Release == "" { // an isolated agent may not have received the release
		err = checkGuard(ctx, r.agent, membership.Guard{RefuseIsolated: true})
	}
	importing := state.Release.IsNull()
	const summary = "The deploy could not be read"
	if markIfStopped(ctx, resp, "complete", summary, err, importing) || readFailed(&resp.Diagnostics, summary, err, importing) {
		return
	}
	if status.Release == "" {
		resp.State.RemoveResource(ctx)
		return
	}

	// Remember the releases of an unfinished deploy. The user sees that deploy in the plan, so the
	// apply must not treat them as changes since the plan.
	savePending(ctx, resp.Private, pendingReleases(status), &resp.Diagnostics)
	incompleteErr := status.Complete()
	if incompleteErr != nil {
		resp.Diagnostics.AddWarning(fmt.Sprintf("The deploy of %q is not complete", status.Service), explain(incompleteErr)+
			"\n\nThe apply deploys the release of the configuration, and aborts a deploy of another one.")
	}

	state.Release = types.StringValue(status.Release)
	state.Complete = types.BoolValue(incompleteErr == nil)
	state.FilesID = types.StringNull()
	if status.Files != "" {
		state.FilesID = types.StringValue(status.Files)
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, &state)...)
}

// Delete removes only the state. The hosts keep their release, and new hosts still get it.
func (r *deployResource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var state deployModel
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	releases := append(loadPending(ctx, req.Private, &resp.Diagnostics), state.releaseName())
	r.destroyedReleases.Store(state.Service.ValueString(), releases)
}

// ImportState imports a deploy by the name of its service.
func (r *deployResource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	resource.ImportStatePassthroughID(ctx, path.Root("service"), req, resp)
}
