package provider

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strconv"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/agent/x/textfile"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// serviceKeyText matches the text of a deploy key or a host key.
var serviceKeyText = regexp.MustCompile(`gossip-(deploy|host)-key-\d+:`)

// checkFiles validates the arguments, and reads no file.
func (m deployModel) checkFiles() error {
	switch {
	case serviceKeyText.MatchString(m.KeyFile.ValueString() + m.FilesDir.ValueString()):
		return errors.New("`key_file` and `files_dir` take paths; the key itself would be in the plan and in the state")
	case known(m.FilesDir) && m.KeyFile.IsNull(), known(m.KeyFile) && m.FilesDir.IsNull():
		return errors.New("set both `files_dir` and `key_file`, or neither; `" +
			suggest.Command("gossip service keygen") + "` writes a key")
	}
	return nil
}

// addFiles adds the folder and the key to a request, and returns the present ID of the files.
func (m deployModel) addFiles(req *session.DeployRequest) (id types.String, err error) {
	if m.FilesDir.IsNull() {
		return types.StringNull(), nil
	}
	if req.Key, err = textfile.ReadFile(m.KeyFile.ValueString()); err != nil {
		return id, fmt.Errorf("cannot read `key_file`: %w", err)
	}
	req.FilesDir = m.FilesDir.ValueString()
	text, err := req.FilesID()
	return types.StringValue(text), err
}

// ModifyPlan sets files_id, which identifies the files in files_dir and their key. Terraform calls
// it again during the apply, and stops if the ID then differs from one that the plan knew.
func (r *deployResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	r.seeCreation(req)
	if req.Plan.Raw.IsNull() {
		return
	}
	var plan deployModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	var deployed types.String // null for a new resource
	resp.Diagnostics.Append(req.State.GetAttribute(ctx, path.Root("files_id"), &deployed)...)
	if resp.Diagnostics.HasError() {
		return
	}

	id := plan.planFilesID(deployed, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("files_id"), id)...)
}

// planFilesID returns the ID of the files: null without files_dir, and unknown if they cannot be
// read yet. deployed is the ID in the state.
func (m deployModel) planFilesID(deployed types.String, diags *diag.Diagnostics) types.String {
	if m.FilesDir.IsNull() {
		return types.StringNull()
	}
	if !known(m.FilesDir) || !known(m.KeyFile) || !known(m.Service) {
		return types.StringUnknown()
	}

	// The ID does not depend on the name of the release, so a placeholder will do.
	request := session.DeployRequest{Service: m.Service.ValueString(), Release: "any"}
	id, err := m.addFiles(&request)
	if errors.Is(err, fs.ErrNotExist) { // the apply may still create the folder or the key
		diags.AddWarning(fmt.Sprintf("The files of %q are not known yet", request.Service),
			explain(err)+"\n\nThe apply fails unless this path exists by then.")
		return types.StringUnknown()
	}
	if err != nil {
		addError(diags, "The files cannot be deployed", err)
		return types.StringUnknown()
	}

	// As with "gossip deploy", files that are deployed already cause no warning.
	if !id.Equal(deployed) {
		warnOfFiles(request, diags)
	}
	return id
}

// warnOfFiles warns of scripts that a host cannot start directly.
func warnOfFiles(request session.DeployRequest, diags *diag.Diagnostics) {
	warnings, err := request.FilesWarnings()
	if err != nil {
		addError(diags, "The files cannot be deployed", err)
		return
	}
	if len(warnings) == 0 {
		return
	}

	// One diagnostic has all warnings, because Terraform shows only the first of those with one title.
	var paragraphs []string
	for _, text := range warnings {
		paragraphs = append(paragraphs, "In `files_dir`, "+text+".")
	}
	diags.AddWarning(fmt.Sprintf("Scripts of %q may fail on the hosts", request.Service), printable(strings.Join(paragraphs, "\n\n")))
}

// logText returns a paragraph about the log of a failed release, or "". A release with files can print
// its secrets, and CI systems keep the output of Terraform.
func (m deployModel) logText(result session.DeployResult) string {
	if result.Log == nil {
		return ""
	}

	place := ""
	if result.Log.File != "" {
		place = "\n\nFor more, read " + result.Log.File + " on that host as root."
	}
	if result.Files != "" {
		repeat := suggest.Command("gossip deploy", result.Service, result.Release,
			"-files", strconv.Quote(m.FilesDir.ValueString()),
			"-key-file", strconv.Quote(m.KeyFile.ValueString()), "-show-log")
		return printable(fmt.Sprintf("\n\nThe log on %s is not shown, because it can contain secrets. "+
			"This command repeats the deploy, and shows it:\n\n  %s%s", result.Log.Host, repeat, place))
	}

	// Terraform does not wrap indented lines.
	lines := strings.NewReplacer("\r\n", "\n  ", "\n", "\n  ").Replace(strings.TrimSpace(result.Log.Text))
	return printable("\n\nThe end of the log on " + result.Log.Host + ":\n\n  " + lines + place)
}
