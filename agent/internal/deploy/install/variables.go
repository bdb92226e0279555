package install

import (
	"context"

	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

// checkVariables objects if the files use a variable that is not set, and that the running release
// did not lack. Its texts name no variable, because a name may be the rest of a password.
//
// The variables come from the warnings of the "compose config" that runs anyway, so an ordinary
// deploy needs no further call of Docker.
func (r *replacement) checkVariables(ctx context.Context) {
	if len(r.unset) == 0 {
		return
	}

	const (
		problem = "Compose replaces a variable that is not set with nothing, such as the rest of a password after a $"
		remedy  = "put such a password in single quotes in an env file, write $$ in a Compose file, " +
			"write ${NAME:-} for an optional variable"
	)
	isNew := r.order.Deploys() && len(without(r.unset, r.unsetBefore(ctx))) > 0
	r.order.findings.Object(force.UnsetVariable, isNew, problem, remedy)
}

// unsetBefore returns the variables that the running release lacks, or may lack.
func (r *replacement) unsetBefore(ctx context.Context) []string {
	s := r.state
	hasRun := len(r.before) > 0 || s.Release != "" || s.Last.ID != "" || s.signed.Active
	switch {
	case s.Last.Unset != nil:
		return s.Last.Unset
	case !hasRun:
		return nil
	case r.order.change == nil:
		// The user or a version up to 0.10.0 has started the containers, from files that may have changed since.
		return r.unset
	}

	present, _ := r.readProject(ctx) // files that cannot be read excuse no variable
	return present.compose.UnsetVariables()
}
