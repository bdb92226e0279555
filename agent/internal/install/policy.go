package install

import (
	"strings"

	"github.com/gossip/gossip/agent/internal/install/plan"
	"github.com/gossip/gossip/agent/internal/install/protocol"
)

// policy has all that depends on the purpose of an install.
type policy struct {
	plan.Policy
	// reinstalls means that a host which runs the release installs it, too.
	reinstalls bool
	// restores means that saved settings apply, not what the user has edited since.
	restores bool
	// unattended means that no deploy watches the containers afterwards, so the install does.
	unattended bool
}

// policyOf lets only a deploy refuse. A host that catches up or returns must get the release.
func policyOf(o protocol.Order) policy {
	p := map[protocol.Purpose]policy{
		"":                   {unattended: true},
		protocol.ForDeploy:   {Policy: plan.Policy{Refuses: !o.Force, Forced: o.Force}},
		protocol.ForRestart:  {reinstalls: true},
		protocol.ForRepair:   {reinstalls: true, restores: true, Policy: plan.Policy{Lenient: true}},
		protocol.ForUndo:     {Policy: plan.Policy{Lenient: true, Undoes: true}},
		protocol.ForRollback: {restores: true, Policy: plan.Policy{Lenient: true, RollsBack: true}},
	}[o.Purpose]
	p.Lenient = p.Lenient || o.AfterUndo
	return p
}

// returns reports whether the user expects the state of an earlier time.
func (p policy) returns() bool { return p.Undoes || p.RollsBack }

// refusal returns nil if the install may continue.
func (p policy) refusal(f *plan.Findings) error {
	if !p.Refuses || len(f.Objections) == 0 {
		return nil
	}
	var texts []string
	for _, o := range f.Objections {
		texts = append(texts, o.Problem+"; "+o.Remedy+", or use -force")
	}
	return public(protocol.RefusedError(strings.Join(texts, ". Also, ")))
}

// warnings include the objections despite which the install has continued.
func (p policy) warnings(f *plan.Findings) (list []string) {
	for _, o := range f.Objections {
		if p.Forced {
			o.Problem = "-force has accepted that " + o.Problem
		}
		list = append(list, shorten(o.Problem))
	}
	for _, text := range f.Warnings {
		list = append(list, shorten(text))
	}
	return list
}
