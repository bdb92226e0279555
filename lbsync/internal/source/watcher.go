package source

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"regexp"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/config"
)

// rest limits the work for views to a fifth of the time while the members change constantly.
const rest = 4

// Published returns the name under which members publish a service.
func Published(s config.Service) string { return cmp.Or(s.Spec.Published, s.Name) }

// Services returns the published names of the configured services, sorted. Targets and templates can
// use no others.
func Services(cfg *config.Config) []string {
	return published(cfg, func(config.Service) bool { return true })
}

// Watched returns the services whose instances the agent must send. nil means all.
func Watched(cfg *config.Config) []string {
	if cfg.Rules().Any() {
		return nil
	}
	return Services(cfg)
}

// Failovers returns those of Services whose failover rules apply.
func Failovers(cfg *config.Config) []string {
	return published(cfg, func(s config.Service) bool { return s.Spec.Failover })
}

// AllSites reports whether a service with failover selects only some instances. The next site of its
// rule may have none of them, so its backups can be in any site.
func AllSites(cfg *config.Config) bool {
	return slices.ContainsFunc(cfg.Services, func(s config.Service) bool {
		_, partial := s.Spec.Part(Published(s))
		return s.Spec.Failover && partial
	})
}

// Required returns the services whose tags the select blocks read, sorted. A token without them would
// select no member.
func Required(cfg *config.Config) []string {
	var names []string
	for _, s := range cfg.Services {
		filter := map[string]string{}
		for _, m := range s.Spec.Tags {
			filter[m.Key] = regexp.QuoteMeta(m.Exact)
			if m.Pattern != nil {
				filter[m.Key] = m.Pattern.String()
			}
		}
		names = append(names, service.OfTagFilter(filter)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func published(cfg *config.Config, use func(config.Service) bool) []string {
	names := []string{}
	for _, s := range cfg.Services {
		if use(s) {
			names = append(names, Published(s))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Watcher follows the members, and the instances of the configured services.
type Watcher struct {
	*client.Watcher
	// The connection that began at opened continues one that began at since.
	opened, since time.Time
}

// New returns a watcher for the configured agent. Call Run to start it.
func New(cfg *config.Config, log *slog.Logger) *Watcher {
	return &Watcher{Watcher: client.NewWatcher(client.WatcherConfig{
		Client:   clientConfig(cfg.Source),
		Services: Watched(cfg),
		AnyCase:  true,
		Require:  Required(cfg),
		External: true,
		Failover: Failovers(cfg),
		AllSites: AllSites(cfg),
		Suspects: true,
		Resync:   cfg.Source.Resync,
		Rest:     rest,
		Logger:   log,
	})}
}

// Watch returns the newest view, and a channel that is closed at the next change. If the connection
// continues that of an earlier watcher (see Continue), the view has the start time of the earlier
// one.
func (w *Watcher) Watch() (client.View, <-chan struct{}) {
	view, changed := w.Watcher.Watch()
	if view.Connected && view.Since.Equal(w.opened) {
		view.Since = w.since
	}
	return view, changed
}

// Refusal waits for the first attempt to connect, and returns its error if the agent has refused the token.
func (w *Watcher) Refusal(ctx context.Context) error {
	if view := w.attempted(ctx); errors.Is(view.Err, client.ErrAuth) {
		return view.Err
	}
	return nil
}

// attempted returns the view after the first attempt to connect, or when ctx ends.
func (w *Watcher) attempted(ctx context.Context) client.View {
	view, changed := w.Watch()
	if view.Rev == 0 {
		select {
		case <-changed:
		case <-ctx.Done():
		}
		view, _ = w.Watch()
	}
	return view
}

// Continue waits for the first attempt to connect. If another watcher of the same agent was
// connected all the time, the agent has not restarted, and its view need not settle again. Both
// watchers must be running, and no other goroutine may call Watch of w.
func (w *Watcher) Continue(ctx context.Context, old *Watcher) {
	view := w.attempted(ctx)
	before, _ := old.Watch()
	if view.Connected && before.Connected && before.Since.Before(view.Since) {
		w.opened = view.Since
		w.since = before.Since
	}
}
