package provider

import (
	"context"
	"encoding/json"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// sharingKey is where the private state has a session.Sharing, from a refresh to the next change.
const sharingKey = "sharing"

func loadSharing(ctx context.Context, private privateState, diags *diag.Diagnostics) (sharing session.Sharing) {
	data, d := private.GetKey(ctx, sharingKey)
	diags.Append(d...)
	if json.Unmarshal(data, &sharing) != nil {
		return session.Alone
	}
	return sharing
}

func saveSharing(ctx context.Context, private privateState, sharing session.Sharing, diags *diag.Diagnostics) {
	var data []byte // removes the key
	if sharing != session.Alone {
		data = []byte(`"` + sharing + `"`)
	}
	diags.Append(private.SetKey(ctx, sharingKey, data)...)
}
