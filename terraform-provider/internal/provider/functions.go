package provider

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/function"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/keyid"
)

// Terraform calls functions on a provider that is not configured, so they use only their arguments.
var (
	_ function.Function = keyIDFunction{}
	_ function.Function = pickFunction{}
)

// keyIDFunction is the function key_id.
type keyIDFunction struct{}

func newKeyIDFunction() function.Function { return keyIDFunction{} }

func (keyIDFunction) Metadata(_ context.Context, _ function.MetadataRequest, resp *function.MetadataResponse) {
	resp.Name = "key_id"
}

func (keyIDFunction) Definition(_ context.Context, _ function.DefinitionRequest, resp *function.DefinitionResponse) {
	resp.Definition = function.Definition{
		Summary: "Fingerprint of an encryption key.",
		MarkdownDescription: "Returns the fingerprint of an encryption key, as used by `gossip_key`, " +
			"`gossip_primary_key` and `gossip_keyring`. The fingerprint does not reveal the key.",
		Parameters: []function.Parameter{
			function.StringParameter{
				Name:                "key",
				MarkdownDescription: "Key in standard base64, of 16, 24 or 32 bytes.",
			},
		},
		Return: function.StringReturn{},
	}
}

func (keyIDFunction) Run(ctx context.Context, req function.RunRequest, resp *function.RunResponse) {
	var key string
	resp.Error = req.Arguments.Get(ctx, &key)
	if resp.Error != nil {
		return
	}
	id, err := keyid.Of(key)
	if err != nil {
		resp.Error = function.NewArgumentFuncError(0, err.Error())
		return
	}
	resp.Error = resp.Result.Set(ctx, id)
}

// pickFunction is the function pick.
type pickFunction struct{}

func newPickFunction() function.Function { return pickFunction{} }

func (pickFunction) Metadata(_ context.Context, _ function.MetadataRequest, resp *function.MetadataResponse) {
	resp.Name = "pick"
}

func (pickFunction) Definition(_ context.Context, _ function.DefinitionRequest, resp *function.DefinitionResponse) {
	resp.Definition = function.Definition{
		Summary: "Nodes for a key, by rendezvous hashing.",
		MarkdownDescription: "Chooses `n` names for a key by rendezvous hashing, best match first. The same arguments " +
			"always give the same result, and keys are spread evenly. If a name is added or removed, only the " +
			"results that contain it change. If there are fewer than `n` names, all are returned.",
		Parameters: []function.Parameter{
			function.StringParameter{
				Name:                "key",
				MarkdownDescription: "Key to place, such as the name of a shard.",
			},
			function.SetParameter{
				Name:                "names",
				ElementType:         types.StringType,
				MarkdownDescription: "Names to choose from, such as node names.",
			},
			function.Int64Parameter{Name: "n", MarkdownDescription: "Number of names to return."},
		},
		Return: function.ListReturn{ElementType: types.StringType},
	}
}

func (pickFunction) Run(ctx context.Context, req function.RunRequest, resp *function.RunResponse) {
	var (
		key   string
		names types.Set
		n     int64
	)
	resp.Error = req.Arguments.Get(ctx, &key, &names, &n)
	if resp.Error != nil {
		return
	}
	if n < 0 {
		resp.Error = function.NewArgumentFuncError(2, fmt.Sprintf("n must not be negative, but is %d", n))
		return
	}
	resp.Error = resp.Result.Set(ctx, pick(key, elements(names), n))
}

// pick returns the n names with the highest hash of key and name. Users depend on the result, so it
// must never change.
func pick(key string, names []string, n int64) []string {
	hash := func(name string) []byte {
		sum := sha256.Sum256([]byte(key + "\x00" + name))
		return sum[:]
	}
	ranked := append([]string{}, names...)
	slices.SortFunc(ranked, func(a, b string) int {
		return cmp.Or(bytes.Compare(hash(b), hash(a)), cmp.Compare(a, b))
	})
	return ranked[:min(n, int64(len(ranked)))]
}
