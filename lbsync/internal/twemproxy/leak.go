package twemproxy

import "github.com/gossip/gossip/lbsync/internal/config"

// Exposed returns adapter.Actual.Exposed of a target, without asking twemproxy.
func Exposed(t config.Target) string { return (&Adapter{cfg: t}).exposed() }
