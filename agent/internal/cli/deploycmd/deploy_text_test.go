package deploycmd

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/suggest"
)

func TestTableOfDeploysShowsAFailedRollback(t *testing.T) {
	t.Parallel()
	for want, hosts := range map[string][]string{"rolled-back: cause": nil, "rollback failed on web-1: cause": {"web-1"}} {
		d := api.Deploy{Rollout: api.Rollout{State: api.RolloutRolledBack, Reason: "cause"}, ReturnFailed: hosts}
		if got := deployStatusText(api.DeployStatus{Deploys: []api.Deploy{d}}); !strings.Contains(got, want) {
			t.Errorf("want %q in:\n%s", want, got)
		}
	}
}

func TestPlanHasTheHealthOfTheService(t *testing.T) {
	for want, r := range map[string]api.Rollout{
		"The service is healthy at the start.\n":                            {Health: api.DeployHealthy},
		"The service is failing at the start.\n":                            {Health: api.DeployFailing},
		"The service has too few requests to show whether it is healthy.\n": {Health: api.DeployHealthUnknown},
		"": {Health: api.DeployHealthUnknown, Uncounted: true},
	} {
		r.Total = 2
		if got := deployPlanText("web", api.Deploy{Rollout: r, Release: "v2"}); got != "Deploy of web v2 to 2 hosts\n"+want {
			t.Errorf("got %q, want the line %q", got, want)
		}
	}
}

func TestLastLinesSayThatRequestsStillFail(t *testing.T) {
	t.Parallel()
	const failing = "Requests still fail: 30.0% of the last ones got 5xx or no answer.\n"
	const undo = "If the release is the cause, run: sudo gossip deploy web -undo\n"
	for name, c := range map[string]struct {
		change func(*api.Rollout)
		want   string
	}{
		"deploy":        {func(*api.Rollout) {}, failing + undo},
		"also untested": {func(r *api.Rollout) { r.Untested = true }, failing + undo},
		"no errors":     {func(r *api.Rollout) { r.FailedShare = 0 }, ""},
		"first release": {func(r *api.Rollout) { r.StableVersion = 0 }, failing},
		"undo":          {func(r *api.Rollout) { r.Undoes = "a3a555cc" }, failing},
		"restart":       {func(r *api.Rollout) { r.Options.Restart = true }, failing},
		"plain rollout": {func(r *api.Rollout) { r.Options.Deploy = false },
			failing + "If the new value is the cause, run: sudo gossip rollout undo deploy/web/release\n"},
	} {
		r := api.Rollout{
			Key: api.DeployKey("web"), State: api.RolloutPromoted, StableVersion: 1, FailedShare: 0.3,
			Options: api.RolloutOptions{Service: "web", Deploy: true},
		}
		c.change(&r)

		text := deployResultText(client.DeployResult{Service: "web", Release: "v2", Rollout: &r}, false, suggest.After("admin"))
		if !strings.HasSuffix(text, "Deployed: web runs v2 on 0 hosts.\n"+c.want) {
			t.Errorf("%s: 'deploy' prints:\n%s", name, text)
		}
		if text, ok := rolloutResult(r, api.RolloutPromoted, suggest.After("admin")); !ok || !strings.HasSuffix(text, " updated\n"+c.want) {
			t.Errorf("%s: 'rollout resume' returns %t, and prints:\n%s", name, ok, text)
		}
	}
}

func TestResumedDeployFailsIfHalfTheRequestsDo(t *testing.T) {
	t.Parallel()
	r := api.Rollout{State: api.RolloutPromoted, FailedShare: 0.5, Options: api.RolloutOptions{Service: "web", Deploy: true}}
	if text, ok := rolloutResult(r, api.RolloutPromoted, suggest.After("")); ok || !strings.Contains(text, "50.0%") {
		t.Errorf("got %t and %q", ok, text)
	}
}

func TestPauseSuggestsCommandsWithSudo(t *testing.T) {
	t.Parallel()
	text, _ := rolloutResult(api.Rollout{ID: "a3", State: api.RolloutPaused}, api.RolloutPromoted, suggest.After("admin"))
	if !strings.Contains(text, "'sudo gossip rollout resume a3' or 'sudo gossip rollout abort a3'") {
		t.Errorf("got %q", text)
	}
}
