package provider

import (
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/list"
	listschema "github.com/hashicorp/terraform-plugin-framework/list/schema"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// keyList lists the keys of the cluster for import.
type keyList struct{ keyResource }

func newKeyList() list.ListResource { return &keyList{keyResource{resourceBase{name: "key"}}} }

func (l *keyList) ListResourceConfigSchema(_ context.Context, _ list.ListResourceSchemaRequest, resp *list.ListResourceSchemaResponse) {
	resp.Schema = listschema.Schema{
		MarkdownDescription: "Lists the fingerprints of all encryption keys of the cluster, " +
			"sorted.",
	}
}

// List returns the keys of the cluster, sorted by fingerprint, up to the limit of the request.
func (l *keyList) List(ctx context.Context, req list.ListRequest, stream *list.ListResultsStream) {
	ring, err := l.agent.Keyring(ctx)
	if err != nil {
		var diags diag.Diagnostics
		addError(&diags, "The keys could not be read", err)
		stream.Results = list.ListResultsStreamDiagnostics(diags)
		return
	}

	stream.Results = func(push func(list.ListResult) bool) {
		for i, id := range slices.Sorted(maps.Keys(ring.Keys)) {
			if int64(i) >= req.Limit {
				return
			}

			result := req.NewListResult(ctx)
			result.DisplayName = id
			result.Diagnostics.Append(result.Identity.Set(ctx, keyIdentity{types.StringValue(id)})...)
			if req.IncludeResource {
				const wasComplete = false // there is no earlier state
				complete := ring.Complete(id, wasComplete)
				result.Diagnostics.Append(result.Resource.SetAttribute(ctx, path.Root("key_id"), id)...)
				result.Diagnostics.Append(result.Resource.SetAttribute(ctx, path.Root("require_all"), true)...)
				result.Diagnostics.Append(result.Resource.SetAttribute(ctx, path.Root("complete"), complete)...)
			}
			if !push(result) {
				return
			}
		}
	}
}
