package decide

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

func TestPublicTextsHaveNoDetailsOfHandlers(t *testing.T) {
	t.Parallel()
	for release, e := range map[string]text{"this": {"any wording with a secret", HandlerFailed}, "0.4.0": {`handler "secret" failed`, ""}} {
		for name, c := range map[string]struct{ members, onFailure, action string }{
			"rolling back":     {"a=returning b=updated", "", ""},
			"ended":            {"a=return-failed", "", ""},
			"paused":           {"a=failed", api.OnFailurePause, ""},
			"aborted":          {"a=failed", "", api.RolloutAbort},
			"rollback stopped": {"a=return-failed,broken b=return-failed,broken c=updated", "", ""},
		} {
			r, cluster := situation(Progress{State: api.RolloutRunning, Wave: 2}, c.members)
			r.Plan.Options.OnFailure, r.Order.Action = c.onFailure, c.action
			a := r.Reports["a"]
			a.Error, a.PublicError, a.ReturnError, a.PublicReturnError = e.all, e.public, e.all, e.public
			r.Reports["a"] = a
			if settle(new(Driver), &r, &cluster); name == "ended" {
				r.Reports = nil // the next rollout has replaced them
			}
			public, all := r.WithoutHandlers().Status(cluster.Members, ""), r.Status(cluster.Members, "")
			if strings.Contains(fmt.Sprint(public), "secret") || !strings.Contains(public.Reason, "a failed: "+HandlerFailed) ||
				!strings.Contains(all.Reason, "secret") || !strings.Contains(all.Members[0].Error, "secret") {
				t.Errorf("%s with release %s: got %+v and %+v", name, release, public, all)
			}
		}
	}
}

func TestAwaitedKey(t *testing.T) {
	t.Parallel()
	for blocked, by := range map[string]string{"any wording": "db", "waiting for the rollout of db, which changes the same members": ""} {
		r, cluster := situation(Progress{State: api.RolloutRunning, Wave: 1}, "")
		cluster.Blocked, cluster.BlockedBy = blocked, by
		if settle(new(Driver), &r, &cluster); r.Awaited() != "db" {
			t.Errorf("%q: got %q", blocked, r.Awaited())
		}
	}
}

func TestFailedInstallLacksTheCommandOfItsHandler(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`a failed: handler "/usr/bin/gossip service install web" failed: no such image`:       "a failed: no such image",
		`handler "\"/my bin/gossip\" service install web" has not finished in time: it waits`: "the install has not finished in time: it waits",
		`a failed: handler "./deploy" failed: try "gossip service install web" failed: x`:     `a failed: handler "./deploy" failed: try "gossip service install web" failed: x`,
	} {
		if got := WithoutInstaller(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
