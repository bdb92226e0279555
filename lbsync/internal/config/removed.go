package config

import (
	"github.com/hashicorp/hcl/v2"

	"github.com/gossip/gossip/agent/x/suggest"
)

// removedSettings no longer exist. They stay errors with a remedy, because ignoring one would change
// what a load balancer does without notice.
var removedSettings = []struct {
	in, name string // the type of the enclosing block, and the setting
	isBlock  bool
	remedy   string
}{
	{in: "guard", name: "flap", isBlock: true, remedy: "remove it, because gossip agents detect flapping members"},
	{in: "target", name: "state_file", remedy: "remove it, because generated backends have their own state file"},
	{in: "runtime", name: "keep_manual", remedy: "remove it, and use '" +
		suggest.Command("gossip-lbsync drain") + "' or '" + suggest.Command("gossip-lbsync hold") + "'"},
	{in: "runtime", name: "without_file", remedy: "remove it, and alert on the metric lbsync_in_sync"},
}

// rejectRemoved reports the removed settings of a block, and returns its body without them.
func (d *decoder) rejectRemoved(blk *hcl.Block) hcl.Body {
	const message = "%s is no longer supported; %s"
	body := blk.Body
	for _, s := range removedSettings {
		if s.in != blk.Type {
			continue
		}
		schema := &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: s.name}}}
		if s.isBlock {
			schema = &hcl.BodySchema{Blocks: []hcl.BlockHeaderSchema{{Type: s.name}}}
		}

		found, rest, diags := body.PartialContent(schema)
		d.diags = append(d.diags, diags...)
		for _, attribute := range found.Attributes {
			d.fault(attribute.NameRange, message, s.name, s.remedy)
		}
		for _, nested := range found.Blocks {
			d.fault(nested.TypeRange, message, s.name, s.remedy)
		}
		body = rest
	}
	return body
}
