package backend

import (
	"errors"
	"sync"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
)

// allow is access.Allow for each name, and logs a refusal.
func (s Session) allow(action access.Action, kind access.Kind, names ...string) error {
	for _, name := range names {
		if err := access.Allow(s.caller, action, kind, name); err != nil {
			return s.logRefusal(err)
		}
	}
	return nil
}

// allowFound is allow for names that the agent has looked up, and the caller has not sent. If the
// caller may not read such a name, it appears in the log, but not in the error.
func (s Session) allowFound(action access.Action, kind access.Kind, names ...string) error {
	err := s.allow(action, kind, names...)
	if denied, ok := errors.AsType[*access.DeniedError](err); ok && !s.sees(kind, denied.Name) {
		denied.Name = ""
	}
	return err
}

// allowSome is access.AllowSome, and logs a refusal.
func (s Session) allowSome(action access.Action, kind access.Kind, prefix string) error {
	return s.logRefusal(access.AllowSome(s.caller, action, kind, prefix))
}

// allowAll is access.AllowAll for each prefix, and logs a refusal.
func (s Session) allowAll(action access.Action, kind access.Kind, prefixes ...string) error {
	for _, prefix := range prefixes {
		if err := access.AllowAll(s.caller, action, kind, prefix); err != nil {
			return s.logRefusal(err)
		}
	}
	return nil
}

// logRefusal writes err to the audit log if it is a refusal, and returns it.
func (s Session) logRefusal(err error) error {
	if denied, ok := errors.AsType[*access.DeniedError](err); ok {
		s.b.audit.Refused(s.caller, denied.Request(), denied.Reason())
	}
	return err
}

// sees reports whether the caller may read a part of an answer. Unlike allow, it logs no refusal.
func (s Session) sees(kind access.Kind, name string) bool {
	return access.Allow(s.caller, access.See, kind, name) == nil
}

func (s Session) seesService(name string) bool { return s.sees(access.Services, name) }

// logChange logs an operation with its result, and returns err.
func (s Session) logChange(operation string, err error, names ...string) error {
	s.b.audit.Changed(s.caller, operation, err == nil, names...)
	return err
}

// SeeServices returns an error if View lacks a service because the caller may not read it. Call it
// for each service that a client names: to a load balancer, an empty list means "remove all servers".
func (s Session) SeeServices(names ...string) error {
	if err := s.allow(access.See, access.Members, ""); err != nil {
		return err
	}
	return s.allow(access.See, access.Services, names...)
}

// SeeAnyService returns an error if a list of all services is empty because the caller may read none.
func (s Session) SeeAnyService() error { return s.allowSome(access.See, access.Services, "") }

// SeeEvents is SeeServices for the names of user events and queries. For "", one name is enough.
func (s Session) SeeEvents(name string) error {
	if name == "" {
		return s.allowSome(access.See, access.Events, "")
	}
	return s.allow(access.See, access.Events, name)
}

// scopedViews has a view for each scope and site, so that its callers share the work of filtering.
type scopedViews struct {
	mu      sync.Mutex
	byScope map[[2]string]*view.Store
}

// view returns the members with the services that the caller may read.
func (s Session) view() *view.Store { return s.scoped("", s.b.cfg.View) }

// scoped filters all, the complete view of a site, to the services that the caller may read. The
// site "" is the local one.
func (s Session) scoped(site string, all *view.Store) *view.Store {
	if s.caller.Scope == nil {
		return all
	}

	views := &s.b.views
	scope := [2]string{s.caller.Scope.Key(), site}
	views.mu.Lock()
	defer views.mu.Unlock()
	if views.byScope[scope] == nil {
		if views.byScope == nil || len(views.byScope) >= access.MaxCachedScopes {
			views.byScope = map[[2]string]*view.Store{}
		}
		views.byScope[scope] = all.Only(s.seesService)
	}
	return views.byScope[scope]
}

// visibleEvent returns what the caller may read of an event, or nil.
func (s Session) visibleEvent(e event.Event) event.Event {
	switch e := e.(type) {
	case *event.Member:
		only := *e
		only.Members = make([]*view.Member, len(e.Members))
		for i, m := range e.Members {
			only.Members[i] = m.Only(s.seesService)
		}
		return &only
	case *event.User:
		if s.sees(access.Events, e.Name) {
			return e
		}
	case *event.Query:
		if s.sees(access.Events, e.Name) {
			return e
		}
	}
	return nil
}

// Permit gives the operations of package deploy the checks and the audit log of a Session, so that
// they need none of their own.
type Permit struct{ s Session }

// PermitOf returns the Permit of a session's caller.
func PermitOf(s Session) Permit { return Permit{s} }

// Caller returns whom the Permit is for.
func (p Permit) Caller() access.Caller { return p.s.caller }

// Allow is access.Allow, and logs a refusal.
func (p Permit) Allow(action access.Action, kind access.Kind, name string) error {
	return p.s.allow(action, kind, name)
}

// AllowRead checks a request that names either a key or a prefix.
func (p Permit) AllowRead(key string, isPrefix bool) error { return p.s.allowRead(key, isPrefix) }

// AllowReadKey checks that the caller may read a key.
func (p Permit) AllowReadKey(key string) error { return p.s.allowReadKey(key) }

// AllowReadPrefix checks that the caller may read at least some of the keys below a prefix.
func (p Permit) AllowReadPrefix(prefix string) error { return p.s.allowReadPrefix(prefix) }

// Sees reports whether the caller may read a part of an answer. Unlike Allow, it logs no refusal.
func (p Permit) Sees(kind access.Kind, name string) bool { return p.s.sees(kind, name) }

// SeesService is Sees for a service.
func (p Permit) SeesService(name string) bool { return p.s.seesService(name) }

// SeesVersion reports whether the caller may read a value, which may be from before a deletion.
func (p Permit) SeesVersion(key string, version uint64) bool { return p.s.seesVersion(key, version) }

// View returns the members with the services that the caller may read.
func (p Permit) View() *view.Store { return p.s.view() }

// LogChange logs an operation with its result, and returns err.
func (p Permit) LogChange(operation string, err error, name string) error {
	return p.s.logChange(operation, err, name)
}
