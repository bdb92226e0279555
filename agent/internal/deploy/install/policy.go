package install

import (
	"strings"

	"github.com/gossip/gossip/agent/internal/deploy/install/plan"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

// This file says which kinds of install may refuse a release (test: force_test.go). The objection
// to a changed container that no deploy replaces comes from plan/replace_or_refuse.go.

// policy has all that depends on the purpose of an install.
type policy struct {
	plan.Policy
	// reinstalls means that a host which runs the release installs it, too.
	reinstalls bool
	// guardsData means that the install refuses a container without its data, although it is no deploy.
	guardsData bool
	// hasForce means that the user has accepted what the install would refuse.
	hasForce bool
	// restores means that saved settings apply, not what the user has edited since.
	restores bool
	// keepsBuilds means that the release gets the images that it had, even if their tag has moved.
	keepsBuilds bool
	// needsTestedBuilds means that the install fails without the builds that the other hosts have tested.
	needsTestedBuilds bool
	// unattended means that no deploy watches the containers afterwards, so the install does.
	unattended bool
}

// policyOf returns the rules for the purpose of an order. Only a deploy or a restart may refuse: a
// host that catches up, or returns to an earlier release, must get that release.
func policyOf(o protocol.Order) policy {
	var p policy
	switch o.Purpose {
	case "": // outside a deploy
		p = policy{unattended: true, needsTestedBuilds: true}
	case protocol.ForDeploy:
		p = policy{Policy: plan.Policy{Refuses: !o.Force, Forced: o.Force}}
	case protocol.ForRestart:
		// It applies edits on the host that no deploy has checked.
		p = policy{reinstalls: true, guardsData: true}
	case protocol.ForRepair:
		p = policy{reinstalls: true, restores: true, needsTestedBuilds: true, Policy: plan.Policy{Lenient: true}}
	case protocol.ForUndo:
		p = policy{Policy: plan.Policy{Lenient: true, Undoes: true}}
	case protocol.ForRollback:
		p = policy{restores: true, Policy: plan.Policy{Lenient: true, RollsBack: true}}
	}

	p.hasForce = o.Force
	catchesUpWithUndo := p.unattended && o.AfterUndo
	p.keepsBuilds = p.restores || p.Undoes || catchesUpWithUndo

	// Lenient tolerates a failed migration, because an old migration can reject a new schema. That
	// also applies to a host that installs the release later, after an undo has returned to it.
	p.Lenient = p.Lenient || o.AfterUndo
	return p
}

// returnsToEarlier reports whether the user expects the state of an earlier time.
func (p policy) returnsToEarlier() bool { return p.Undoes || p.RollsBack }

// needsForce reports whether the install continues despite an objection only with -force.
func (p policy) needsForce(o plan.Objection) bool {
	return p.Deploys() || p.guardsData && o.Guard == force.MovedVolume
}

// refusal returns a RefusedError with all objections that need -force, or nil if the install may
// continue.
func (p policy) refusal(f *plan.Findings) error {
	var texts []string
	for _, o := range f.Objections {
		if p.needsForce(o) && !p.hasForce {
			texts = append(texts, o.Problem+"; "+o.Remedy+", or use -force")
		}
	}
	if texts == nil {
		return nil
	}
	return public(protocol.RefusedError(strings.Join(texts, ". Also, ")))
}

// overridden returns the guards of the objections that the user has accepted with -force.
func (p policy) overridden(f *plan.Findings) (guards force.Set) {
	for _, o := range f.Objections {
		if p.needsForce(o) && p.hasForce {
			guards = guards.With(o.Guard)
		}
	}
	return guards
}

// warnings returns the warnings of an install, and the objections despite which it has continued.
func (p policy) warnings(f *plan.Findings) (list []string) {
	for _, o := range f.Objections {
		if p.needsForce(o) && p.hasForce {
			o.Problem = "-force has accepted that " + o.Problem
		}
		list = append(list, cutMiddle(o.Problem))
	}
	for _, text := range f.Warnings {
		list = append(list, cutMiddle(text))
	}
	return list
}
