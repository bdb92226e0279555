package access

import (
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// Audit logs changes and refusals, one line each. It gets names, and never values or errors of
// operations, which may quote a value. The zero value logs nothing.
type Audit struct{ Log hclog.Logger }

// Limits of a line.
const (
	maxNames      = 10
	maxNameLength = 256 // bytes, with the ellipsis
)

// Changed logs an operation that a caller was allowed to do. ok says whether it has succeeded, and
// names are the keys, services or other things that it concerns.
func (a Audit) Changed(c Caller, operation string, ok bool, names ...string) {
	if a.Log == nil {
		return
	}

	args := append(c.fields(), "operation", operation)
	var shown []string
	for _, name := range names[:min(len(names), maxNames)] {
		shown = append(shown, phrase.Cut(name, maxNameLength))
	}
	if text := strings.Join(shown, ", "); text != "" {
		args = append(args, "name", text)
	}
	if len(names) > maxNames {
		args = append(args, "more", len(names)-maxNames)
	}

	if ok {
		a.Log.Info("change", args...)
	} else {
		a.Log.Info("change failed", args...)
	}
}

// Refused logs a request that a caller was not allowed to make.
func (a Audit) Refused(c Caller, request, reason string) {
	if a.Log != nil {
		a.Log.Warn("refused", append(c.fields(), "request", phrase.Cut(request, maxNameLength), "reason", reason)...)
	}
}

func (c Caller) fields() []any {
	if c.Addr == "" {
		return []any{"caller", c.Name}
	}
	return []any{"caller", c.Name, "client", c.Addr}
}
