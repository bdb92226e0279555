// Package kind names the kinds of rollouts. The API and the stored plans describe them with three
// options and the ID of the rollout that is undone.
package kind

import "github.com/gossip/gossip/agent/api"

// Kind is the purpose of a rollout.
type Kind int

// The values of Kind.
const (
	Plain     Kind = iota // gossip rollout start
	PlainUndo             // the undo of such a rollout
	Deploy                // installs a new release
	Undo                  // installs the release before the last deploy
	Restart               // installs the stable release again on all hosts
	Repair                // installs the stable release on the hosts that do not run it
)

// Of returns the kind of a rollout. undoes is api.Rollout.Undoes.
func Of(o api.RolloutOptions, undoes string) Kind {
	switch {
	case o.Repair:
		return Repair
	case o.Restart:
		return Restart
	case o.Deploy && undoes != "":
		return Undo
	case o.Deploy:
		return Deploy
	case undoes != "":
		return PlainUndo
	}
	return Plain
}

// OfRollout is Of for the status of a rollout.
func OfRollout(r api.Rollout) Kind { return Of(r.Options, r.Undoes) }

// Deploys reports whether the rules of 'gossip deploy' apply.
func (k Kind) Deploys() bool { return k != Plain && k != PlainUndo }

// AsksHealth reports whether the rules depend on the health of the service at the start. A plain
// rollout may have no service.
func (k Kind) AsksHealth(service string) bool {
	return k == Deploy || k == Restart || k == Plain && service != ""
}

// Undoes reports whether the rollout brings the previous value back.
func (k Kind) Undoes() bool { return k == Undo || k == PlainUndo }

// Reinstalls reports whether the candidate is the stable value. Such a rollout is no step to undo.
func (k Kind) Reinstalls() bool { return k == Restart || k == Repair }

// Restores reports whether the rollout continues past a host that fails. A PlainUndo does not,
// because its clients take a promotion to mean that all members have passed.
func (k Kind) Restores() bool { return k == Undo || k == Repair }
