package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"

	"github.com/gossip/gossip/agent/x/entrykey"
)

// checkNewKey refuses a key that should not be created. A key that the store has already stays
// usable, as for a replacement or with overwrite, so no validator can make this check.
func (r *entryResource) checkNewKey(ctx context.Context, key string, diags *diag.Diagnostics) {
	refusal := entrykey.CheckNew(key)
	if refusal == nil || r.shared == nil {
		return
	}

	_, exists, err := r.agent.Entry(ctx, key)
	if exists {
		return
	}
	detail := explain(refusal)
	if err != nil {
		detail += "\n\nAn existing key is accepted, but that could not be checked: " + printable(err.Error())
	}
	diags.AddAttributeError(path.Root("key"), "The key cannot be created", detail)
}
