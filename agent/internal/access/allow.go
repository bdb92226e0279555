package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// Caller is a client whose credentials were checked. The zero value may do nothing.
type Caller struct {
	// Name is that of the token or the certificate, "rpc_auth", or "anonymous".
	Name  string
	Level Level
}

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
	Members  Kind = "members" // the list with its services, histories and statistics
	Tags     Kind = "tags"
	Services Kind = "services"
	Checks   Kind = "checks"
	Entries  Kind = "entries"
	Store    Kind = "the whole store"
	Events   Kind = "events and queries"
	Keys     Kind = "gossip keys"
	Settings Kind = "the configuration"
	Log      Kind = "the log" // has the commands and the output of handlers
)

// rules has what each level adds to those below. Operate allows everything.
var rules = map[Action]map[Kind]Level{
	See:    {Members: Read, Services: Read, Checks: Read, Entries: Read, Events: Read},
	Change: {Tags: Write, Services: Write, Checks: Write, Entries: Write},
}

// Needs returns the lowest level that allows an action.
func Needs(action Action, kind Kind) Level { return cmp.Or(rules[action][kind], Operate) }

// Allow returns a *DeniedError unless the caller may do an action. An empty name stands for
// everything of the kind.
func Allow(c Caller, action Action, kind Kind, name string) error {
	if c.Level < Needs(action, kind) {
		return &DeniedError{c, action, kind, name}
	}
	return nil
}

// DeniedError means that a caller may not do an action.
type DeniedError struct {
	Caller Caller
	Action Action
	Kind   Kind
	Name   string
}

func (e *DeniedError) Error() string {
	what := string(e.Kind)
	if e.Name != "" {
		what += fmt.Sprintf(" (%.64q)", e.Name)
	}
	return fmt.Sprintf("Permission denied: %s has the level %s, and needs %s to %s %s",
		e.Caller.Name, e.Caller.Level, Needs(e.Action, e.Kind), e.Action, what)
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
