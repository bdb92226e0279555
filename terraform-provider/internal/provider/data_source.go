package provider

import (
	"context"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	dsschema "github.com/hashicorp/terraform-plugin-framework/datasource/schema"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// defaultReadTimeout is the default timeout of data sources, including wait.
const defaultReadTimeout = 30 * time.Second

// dataSource implements a data source. M is its model and embeds [readModel].
type dataSource[M any] struct {
	*shared
	name        string
	description string
	attributes  map[string]schema.Attribute // without timeouts
	// fetch gets a model with the arguments and adds the results.
	fetch func(*M, context.Context, *shared, *diag.Diagnostics)
}

// readModel has the arguments of all data sources.
type readModel struct {
	Timeouts types.Object `tfsdk:"timeouts"`
}

func (d *dataSource[M]) Configure(_ context.Context, req datasource.ConfigureRequest, resp *datasource.ConfigureResponse) {
	d.shared = fromProvider(req.ProviderData, &resp.Diagnostics)
}

func (d *dataSource[M]) Metadata(_ context.Context, req datasource.MetadataRequest, resp *datasource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_" + d.name
}

func (d *dataSource[M]) Schema(_ context.Context, _ datasource.SchemaRequest, resp *datasource.SchemaResponse) {
	resp.Schema = dsschema.Schema{
		MarkdownDescription: d.description,
		Attributes:          converted[dsschema.Attribute](d.attributes),
	}
	resp.Schema.Attributes["timeouts"] = timeoutsAttribute(map[string]string{
		"read": "Timeout for reading and waiting. Defaults to 30s. With `timeouts`, the data source also waits " +
			"for an agent that still boots.",
	})
}

// Read calls fetch, and saves its results. It waits for an agent that is unreachable or still
// boots, but only if the configuration has timeouts or wait.
func (d *dataSource[M]) Read(ctx context.Context, req datasource.ReadRequest, resp *datasource.ReadResponse) {
	var (
		model    M
		timeouts types.Object
	)
	resp.Diagnostics.Append(req.Config.Get(ctx, &model)...)
	resp.Diagnostics.Append(req.Config.GetAttribute(ctx, path.Root("timeouts"), &timeouts)...)
	if resp.Diagnostics.HasError() {
		return
	}

	if !timeouts.IsNull() {
		ctx = session.RetryUntilDeadline(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, objectDuration(timeouts, "read", defaultReadTimeout))
	defer cancel()

	d.fetch(&model, ctx, d.shared, &resp.Diagnostics)
	if !resp.Diagnostics.HasError() {
		resp.Diagnostics.Append(resp.State.Set(ctx, &model)...)
	}
}
