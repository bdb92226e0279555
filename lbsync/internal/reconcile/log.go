package reconcile

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/guard"
	"github.com/gossip/gossip/lbsync/internal/decide"
)

// changeLog keeps the log free of repeats. The loop sees the same conditions in each step, so
// changeLog remembers the last text of each, by key, and logs only when it changes.
type changeLog struct{ last map[string]string }

// status logs what a decision has changed for a service: its servers, and each condition that has
// begun, changed or ended.
func (t *changeLog) status(log *slog.Logger, st decide.Status) {
	log = log.With("service", st.Service.Name)
	if len(st.Added)+len(st.Updated)+len(st.Removed) > 0 {
		var removed []string
		for _, r := range st.Removed {
			removed = append(removed, r.Member+" ("+r.Reason+")")
		}
		log.Info("servers changed", "ready", len(st.Service.Ready()),
			"added", words(st.Added), "updated", words(st.Updated), "removed", words(removed))
	}

	if st.Waiting != "" {
		t.log(st.Service.Name+" waiting", st.Waiting, func() {
			log.Info("waiting before the first update", "reason", st.Waiting)
		})
	} else {
		t.log(st.Service.Name+" waiting", "", nil) // the end of the wait is not logged
	}

	if f := st.Failover; f != nil {
		t.log(st.Service.Name+" site", f.Site, func() {
			log.Warn("the traffic moves to another site", "site", cmp.Or(f.Site, "(local)"))
		})
		t.log(st.Service.Name+" failover", f.Warning, func() {
			if f.Warning != "" {
				log.Warn("failover is not possible", "reason", f.Warning)
			} else {
				log.Info("failover is possible")
			}
		})
	}

	fullUntil := ""
	if !st.FullUntil.IsZero() {
		fullUntil = st.FullUntil.UTC().Format(time.RFC3339)
	}
	t.log(st.Service.Name+" full", fullUntil, func() {
		if fullUntil != "" {
			log.Warn("a server has passed its check once its sessions were closed, so it was probably full; "+
				"failed checks close no sessions for now; raise its limit of connections", "until", fullUntil)
		}
	})

	var held []string
	for _, h := range st.Held {
		held = append(held, h.Name)
	}
	if len(held) > 0 {
		reason := st.Held[0].Reason
		t.log(st.Service.Name+" held", fmt.Sprint(held), func() {
			// Waiting for new servers to come up is routine. Any other hold is a warning.
			if slices.ContainsFunc(st.Held, func(h guard.Held) bool { return h.Rule != decide.RuleServing }) {
				log.Warn("removals are held", "held", words(held), "reason", reason)
			} else {
				log.Info("removals wait for other servers", "held", words(held), "reason", reason)
			}
		})
	} else {
		t.log(st.Service.Name+" held", "", func() { log.Info("no removals are held any more") })
	}

	var refused []string
	for _, r := range st.Refused {
		refused = append(refused, fmt.Sprintf("%q: %s", r.Member, r.Reason))
	}
	t.log(st.Service.Name+" refused", strings.Join(refused, "; "), func() {
		if len(refused) > 0 {
			log.Warn("ignoring unusable members", "members", strings.Join(refused, "; "))
		}
	})
}

// agent logs that the agent refused the key. The watcher logs all other connection errors.
func (t *changeLog) agent(log *slog.Logger, view client.View) {
	refusal := ""
	if !view.Connected && errors.Is(view.Err, client.ErrAuth) {
		refusal = view.Err.Error()
	}
	t.log("agent refuses", refusal, func() {
		if refusal != "" {
			log.Error(ErrRefused.Error(), "error", refusal, "remedy", keyRemedy)
		}
	})
}

// log calls write if the text of the key has changed. Keys start with an empty text.
func (t *changeLog) log(key, text string, write func()) {
	if t.last == nil {
		t.last = map[string]string{}
	}
	if t.last[key] == text {
		return
	}
	if text == "" {
		delete(t.last, key)
	} else {
		t.last[key] = text
	}
	if write != nil {
		write()
	}
}

// forget deletes the texts of a service.
func (t *changeLog) forget(service string) {
	maps.DeleteFunc(t.last, func(key, _ string) bool { return strings.HasPrefix(key, service+" ") })
}

func words(list []string) string { return strings.Join(list, " ") }
