package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// This file decides what a level and a scope allow. authenticate.go gives root and admin_group
// their level, which agent/internal/frontend/admin_linux_test.go tests.

// Caller is a client whose credentials were checked. The zero value may do nothing.
type Caller struct {
	// Name is that of the token or the certificate, "rpc_auth", or "anonymous".
	Name  string
	Level Level
	Scope *Scope // nil: all names
	// Unprivileged callers are users of this host outside admin_group. They have the level Write only
	// for tags, services and checks, which start no handler and run no command.
	Unprivileged bool
	// Advice is set for an unprivileged caller whom neither sudo nor admin_group would help. It says why,
	// and what to do instead.
	Advice string
	// DiscoverOnly callers have the level Read, apart from values, events and load balancers. See Discover.
	DiscoverOnly bool
	// Unchecked callers have no level, because the agent cannot tell now whether their token is valid.
	Unchecked bool
	// TokenIgnored means that the client has sent a token, but the agent uses none. Its rights are
	// those of a client without a token.
	TokenIgnored bool
	Addr         string    // for the log
	Expires      time.Time // of its token; zero: never
}

// Expiry returns "the token has expired at ..." if that is why the caller has no level, and otherwise "".
func (c Caller) Expiry() string {
	now := time.Now()
	expired := !c.Expires.IsZero() && !now.Before(c.Expires)
	if c.Level == None && expired {
		return Credential{Name: "the token", Expires: c.Expires}.Describe(now)
	}
	return ""
}

// MaxCachedScopes limits the scopes for which a part of the agent keeps a cache.
const MaxCachedScopes = 256

// Anonymous is the name of callers without credentials.
const Anonymous = "anonymous"

// Action is what a caller does.
type Action string

// The actions.
const (
	See    Action = "read"
	Change Action = "change"
)

// Kind is what an action applies to.
type Kind string

// The kinds.
const (
	Members  Kind = "members" // the list, with histories and statistics
	Tags     Kind = "tags"
	Services Kind = "services"
	Checks   Kind = "checks"  // by the name of their service
	Entries  Kind = "entries" // to read them means their keys, sizes and versions
	Store    Kind = "the whole store"
	Events   Kind = "events and queries"
	Keys     Kind = "gossip keys"
	Tokens   Kind = "tokens"
	Settings Kind = "the configuration"
	Log      Kind = "the log" // has the commands and the output of handlers

	Values    Kind = "values of entries"                 // by key
	Outputs   Kind = "pages and script output of checks" // by the name of their service
	Balancers Kind = "load balancers"                    // drains and deploys wait for them
	Handlers  Kind = "commands and output of handlers"   // by key
	Deleted   Kind = "deleted values"                    // by key
	Scripts   Kind = "script checks"
	Diagnoses Kind = "diagnoses" // their texts can name any key
	// Records are the agents' own entries. Those of rollouts have old values and output of handlers.
	Records        Kind = "internal entries"
	RolloutRecords Kind = "internal entries of rollouts"
	// Externals are the entries of external services and failover rules. A scope needs their key, and all services.
	Externals Kind = "entries of external services"
	// ExternalServices, by name, differ from Services only for unprivileged callers.
	ExternalServices Kind = "external services"
	Failover         Kind = "failover rules" // by the name of their service
)

// rules has the lowest level that allows an action on a kind. All that is not listed needs Operate.
var rules = map[Action]map[Kind]Level{
	See: {
		Members:        Read,
		Services:       Read,
		Checks:         Read,
		Entries:        Read,
		Values:         Read,
		Events:         Read,
		Diagnoses:      Read,
		Records:        Read,
		Externals:      Read,
		Outputs:        Write,
		Handlers:       Write,
		Deleted:        Write,
		RolloutRecords: Write,
	},
	Change: {
		// Load balancers usually have no more than Read. If they were refused, drains would not wait.
		Balancers:        Read,
		Tags:             Write,
		Services:         Write,
		Checks:           Write,
		Scripts:          Write,
		Entries:          Write,
		ExternalServices: Write,
		Failover:         Write,
	},
}

// Needs returns the lowest level that allows an action.
func Needs(action Action, kind Kind) Level { return cmp.Or(rules[action][kind], Operate) }

// Allow returns a *DeniedError unless the caller may do an action. An empty name stands for
// everything of the kind.
func Allow(c Caller, action Action, kind Kind, name string) error {
	return c.allow(action, kind, name, oneName)
}

// AllowAll is Allow for all names that begin with prefix.
func AllowAll(c Caller, action Action, kind Kind, prefix string) error {
	return c.allow(action, kind, prefix, allBelow)
}

// AllowSome is Allow for at least one name that begins with prefix. The operation must then check
// each name that it returns or changes.
func AllowSome(c Caller, action Action, kind Kind, prefix string) error {
	return c.allow(action, kind, prefix, someBelow)
}

func (c Caller) allow(action Action, kind Kind, name string, e extent) error {
	// The name of a release is no secret, and its files are encrypted. So it counts as a part of its key.
	if kind == Values && e == oneName && phrase.Service(name) != "" {
		kind = Entries
	}
	if c.hasLevel(action, kind) && c.Scope.has(action, kind, name, e) {
		return nil
	}
	return &DeniedError{c, action, kind, name}
}

// hasLevel reports whether the caller's level allows an action. It does not look at the scope.
func (c Caller) hasLevel(action Action, kind Kind) bool {
	if c.DiscoverOnly && (kind == Values || kind == Events || kind == Balancers) {
		return false
	}
	level := c.Level
	openToAllUsers := kind == Tags || kind == Services || kind == Checks
	if c.Unprivileged && !openToAllUsers {
		level = min(level, Read)
	}
	return level >= Needs(action, kind)
}

// DeniedError means that a caller may not do an action.
type DeniedError struct {
	Caller Caller
	Action Action
	Kind   Kind
	Name   string
}

func (e *DeniedError) Error() string {
	text := fmt.Sprintf("Permission denied: %s %s to %s", e.Caller.Name, e.Reason(), e.Request())
	if e.Caller.Advice != "" {
		text += "; " + e.Caller.Advice
	}
	return text
}

// Request returns what the caller has tried.
func (e *DeniedError) Request() string {
	if e.Name == "" {
		return fmt.Sprintf("%s %s", e.Action, e.Kind)
	}
	return fmt.Sprintf("%s %s (%.64q)", e.Action, e.Kind, e.Name)
}

// Reason returns what the caller lacks.
func (e *DeniedError) Reason() string {
	if e.Caller.hasLevel(e.Action, e.Kind) {
		return "needs a wider scope"
	}
	return e.Caller.Lacks(Needs(e.Action, e.Kind))
}

// Lacks returns why a caller does not have a level, in words that follow its name.
func (c Caller) Lacks(needs Level) string {
	if c.Advice != "" {
		return "needs a token of level " + needs.String()
	}
	if c.Unprivileged {
		return "is not in admin_group, and needs that or a token of level " + needs.String()
	}
	level := c.Level.String()
	if c.DiscoverOnly {
		level = Discover
	}
	return fmt.Sprintf("has the level %s, and needs %s", level, needs)
}

// Denied reports whether err is a *DeniedError.
func Denied(err error) bool {
	_, ok := errors.AsType[*DeniedError](err)
	return ok
}

type callerKey struct{}

// WithCaller returns the context of an HTTP request of a caller.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// CallerOf returns the caller of WithCaller, or the zero Caller.
func CallerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}
