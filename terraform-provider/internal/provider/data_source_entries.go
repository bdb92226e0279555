package provider

import (
	"context"
	"encoding/base64"
	"unicode/utf8"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/session"
)

type entriesModel struct {
	Prefix types.String `tfsdk:"prefix"`
	Guard  *guardModel  `tfsdk:"guard"`
	readModel

	Keys         []string          `tfsdk:"keys"`
	Values       map[string]string `tfsdk:"values"`
	ValuesBase64 map[string]string `tfsdk:"values_base64"`
	Versions     map[string]int64  `tfsdk:"versions"`
}

// newEntriesDataSource returns the data source gossip_entries.
func newEntriesDataSource() datasource.DataSource {
	return &dataSource[entriesModel]{
		name: "entries",
		description: "Reads entries of the key-value store, which every gossip agent has. Without " +
			"entries, the results are empty. If the agent cannot be reached or is isolated, the data " +
			"source fails. With `timeouts`, it waits for an agent that still boots. The values are stored " +
			"in the state, so do not read secrets. During a rollout, it returns the stable value.",
		attributes: map[string]schema.Attribute{
			"prefix": optionalString("Reads only entries whose keys begin with this text, such as `app/`. " +
				"Defaults to all entries."),
			"guard": guardAttribute(),

			"keys":   computedStrings("Keys, sorted."),
			"values": computedMap(types.StringType, "Values that are text (UTF-8), by key."),
			"values_base64": computedMap(types.StringType, "All other values, in standard base64, by "+
				"key."),
			"versions": computedMap(types.Int64Type, "Versions by key. A version changes whenever the entry "+
				"is written. Use them in `triggers`."),
		},
		fetch: (*entriesModel).fetch,
	}
}

// fetch reads the entries with the prefix. It applies guard, because an isolated agent may lack
// entries.
func (m *entriesModel) fetch(ctx context.Context, sh *shared, diags *diag.Diagnostics) {
	if err := sh.admitRead(ctx, session.RequireEntries); err != nil {
		addError(diags, "The entries could not be read", err)
		return
	}

	entries, err := sh.agent.Entries(ctx, m.Prefix.ValueString())
	if err == nil {
		err = checkGuard(ctx, sh.agent, m.Guard.rule())
	}
	if err != nil {
		addError(diags, "The entries could not be read", err)
		return
	}

	m.Keys = make([]string, 0, len(entries))
	m.Values = map[string]string{}
	m.ValuesBase64 = map[string]string{}
	m.Versions = map[string]int64{}
	for _, e := range entries {
		m.Keys = append(m.Keys, e.Key)
		m.Versions[e.Key] = int64(e.Version) //nolint:gosec // below 2^53
		if utf8.Valid(e.Value) {
			m.Values[e.Key] = string(e.Value)
		} else {
			m.ValuesBase64[e.Key] = base64.StdEncoding.EncodeToString(e.Value)
		}
	}
}
