package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework/ephemeral"
	"github.com/hashicorp/terraform-plugin-framework/ephemeral/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/keyid"
)

var _ ephemeral.EphemeralResource = (*keyEphemeral)(nil)

const defaultKeyLength = 32

// keyEphemeral is the ephemeral resource gossip_key: a random key that is in no state or plan.
type keyEphemeral struct{}

func newKeyEphemeral() ephemeral.EphemeralResource { return &keyEphemeral{} }

type keyEphemeralModel struct {
	Length types.Int64  `tfsdk:"length"`
	Key    types.String `tfsdk:"key"`
	KeyID  types.String `tfsdk:"key_id"`
}

func (e *keyEphemeral) Metadata(_ context.Context, req ephemeral.MetadataRequest, resp *ephemeral.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_key"
}

func (e *keyEphemeral) Schema(_ context.Context, _ ephemeral.SchemaRequest, resp *ephemeral.SchemaResponse) {
	resp.Schema = schema.Schema{
		MarkdownDescription: "Generates a random encryption key that is stored in neither state " +
			"nor plan. **Every plan and every apply generates a new key**, so use it together " +
			"with a version, such as `key_wo_version` of `gossip_key`. Within one apply, all " +
			"references get the same key. Also store it in a secret store, since new nodes need " +
			"it. The agent is not contacted.",
		Attributes: map[string]schema.Attribute{
			"length": schema.Int64Attribute{
				Optional: true,
				MarkdownDescription: "Length of the key in bytes: `16`, `24` or `32`. Defaults " +
					"to `32`.",
				Validators: []validator.Int64{int64validator.OneOf(16, 24, 32)},
			},
			"key": schema.StringAttribute{
				Computed:            true,
				Sensitive:           true,
				MarkdownDescription: "Key in standard base64, in the format of `gossip keygen`.",
			},
			"key_id": schema.StringAttribute{
				Computed:            true,
				MarkdownDescription: "Fingerprint of the key. It does not reveal the key.",
			},
		},
	}
}

// Open generates a new random key, and returns it with its fingerprint.
func (e *keyEphemeral) Open(ctx context.Context, req ephemeral.OpenRequest, resp *ephemeral.OpenResponse) {
	var model keyEphemeralModel
	resp.Diagnostics.Append(req.Config.Get(ctx, &model)...)
	if resp.Diagnostics.HasError() {
		return
	}

	length := defaultKeyLength
	if known(model.Length) {
		length = int(model.Length.ValueInt64())
	}
	key := keyid.New(length)
	id, err := keyid.Of(key)
	if err != nil {
		resp.Diagnostics.AddError("The key could not be generated", sentence(err.Error()))
		return
	}

	model.Key = types.StringValue(key)
	model.KeyID = types.StringValue(id)
	resp.Diagnostics.Append(resp.Result.Set(ctx, &model)...)
}
