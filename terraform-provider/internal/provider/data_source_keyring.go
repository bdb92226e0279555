package provider

import (
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/session"
)

type keyringModel struct {
	readModel

	PrimaryID  types.String        `tfsdk:"primary_id"`
	KeyIDs     []string            `tfsdk:"key_ids"`
	Installed  map[string]int64    `tfsdk:"installed"`
	Missing    map[string][]string `tfsdk:"missing"`
	Nodes      types.Int64         `tfsdk:"nodes"`
	Consistent types.Bool          `tfsdk:"consistent"`
}

// newKeyringDataSource returns the data source gossip_keyring.
func newKeyringDataSource() datasource.DataSource {
	return &dataSource[keyringModel]{
		name: "keyring",
		description: "Lists the fingerprints of the encryption keys on all nodes, never the keys " +
			"themselves. Fails if gossip is not encrypted or if a node does not respond.",
		attributes: map[string]schema.Attribute{
			"primary_id": computedString("Fingerprint of the primary key, which nodes encrypt with. " +
				"Null if nodes have different primary keys, and for Serf agents, which do not report " +
				"it."),
			"key_ids":   computedStrings("Fingerprints of all keys on any node, sorted."),
			"installed": computedMap(types.Int64Type, "Number of nodes that have the key, by fingerprint."),
			"missing": computedMap(types.ListType{ElemType: types.StringType}, "Names of the nodes "+
				"that do not have the key, by fingerprint. Includes failed nodes, since their keys "+
				"are unknown. Keys that all nodes have are not listed. With a Serf agent, the only "+
				"entry is the number of nodes without the key."),
			"nodes": computedInt64("Number of alive nodes."),
			"consistent": computedBool("Whether all nodes have all keys and the same primary key, as " +
				"far as the agent reports it. `false` if a node has failed."),
		},
		fetch: (*keyringModel).fetch,
	}
}

// fetch reads the fingerprints of the keys. They are consistent if all nodes have all keys, and at
// most one primary key is reported.
func (m *keyringModel) fetch(ctx context.Context, sh *shared, diags *diag.Diagnostics) {
	if err := sh.admit(ctx, session.RequireKeyring); err != nil {
		addError(diags, "The keys could not be read", err)
		return
	}

	ring, err := sh.agent.Keyring(ctx)
	if err != nil {
		addError(diags, "The keys could not be read", err)
		return
	}

	m.KeyIDs = sortedUnique(slices.Collect(maps.Keys(ring.Keys)))
	m.Installed = make(map[string]int64, len(ring.Keys))
	consistent := len(ring.Primary) <= 1 && len(ring.Missing) == 0
	for id, nodes := range ring.Keys {
		m.Installed[id] = int64(nodes)
		consistent = consistent && nodes == ring.Nodes
	}

	m.Missing = make(map[string][]string, len(ring.Missing))
	for id, risks := range ring.Missing {
		for _, r := range risks {
			m.Missing[id] = append(m.Missing[id], r.Member)
		}
	}

	m.PrimaryID = types.StringNull()
	if id, ok := ring.CommonPrimary(); ok {
		m.PrimaryID = types.StringValue(id)
	}
	m.Nodes = types.Int64Value(int64(ring.Nodes))
	m.Consistent = types.BoolValue(consistent)
}
