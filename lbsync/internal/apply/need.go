package apply

import (
	"errors"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

// Reason is why a load balancer must load its files. It is a metric label.
type Reason string

// Reasons.
const (
	Stopped   Reason = "stopped"         // it does not run
	Unknown   Reason = "unknown"         // it may not have loaded the current files
	Files     Reason = "files"           // its files change
	Structure Reason = "structure"       // the files change in more than the servers
	NoRuntime Reason = "runtime_down"    // its Runtime API does not answer
	Refused   Reason = "runtime_refused" // its Runtime API refused a change
	Servers   Reason = "servers"         // the Runtime API does not support a change of servers
)

// Need is the reason why a load balancer must load its files. The zero value means that no reload
// is needed.
type Need struct {
	Reason Reason
	Text   string // the reason as a clause
	// Content is a hash of the configuration to load, without servers that can change at runtime.
	Content string
}

// Due reports whether the files must be loaded.
func (n Need) Due() bool { return n.Reason != "" }

// needsLoad returns why the load balancer must load its files.
func (p *pass) needsLoad() Need {
	runtime := p.updater.adapter.Traits().Runtime
	switch {
	case errors.Is(p.readErr, reload.ErrNotRunning):
		return Need{Reason: Stopped, Text: "it does not run"}
	case p.loaded.bytes == p.result.Hash:
		return Need{} // it has loaded exactly these files
	case runtime && p.readErr == nil && p.loaded.structure == p.structure():
		return Need{} // only servers differ, and the Runtime API changes those
	case p.loaded.bytes == "":
		return Need{Reason: Unknown, Text: "it may not have loaded the current file"}
	case runtime && p.readErr != nil:
		return Need{Reason: NoRuntime, Text: "its Runtime API does not answer"}
	case runtime:
		return Need{Reason: Structure, Text: "its file changes in more than the servers"}
	default:
		return Need{Reason: Files, Text: "its files change"}
	}
}

// needOfPlan returns the reason for a reload in a plan.
func needOfPlan(plan adapter.Plan) Need {
	if plan.Reload == "" {
		return Need{}
	}
	return Need{Reason: Servers, Text: plan.Reload}
}

// cause returns the values for the environment variables of checks and commands.
func (p *pass) cause(need Need) adapter.Cause {
	return adapter.Cause{Hash: p.result.Hash, Reason: need.Text}
}
