package client

import "github.com/gossip/gossip/agent/api"

// checksKeys reports whether an agent has api.CommandCheckKey. A trial would close the connection
// of a Serf agent or of version 0.1.0. All later versions have the command, and the section "kv".
func checksKeys(stats api.Stats) bool {
	_, ok := stats["kv"]
	return ok
}

// hasNewOptions reports whether options are set that agents of version 0.3.0 do not know.
func hasNewOptions(o api.RolloutOptions) bool {
	return len(o.IgnoreChecks) > 0 || o.PauseAfter != 0 || o.MaxErrors != "" || o.Force
}
