package decide

import (
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

func TestJudgeSmoke(t *testing.T) {
	t.Parallel()
	deploy := Rollout{Plan: &Plan{Options: api.RolloutOptions{Deploy: true}}}
	forced := Rollout{Plan: &Plan{Options: api.RolloutOptions{Deploy: true, Force: true}}}
	restart := Rollout{Plan: &Plan{Options: api.RolloutOptions{Deploy: true, Restart: true}}}
	undo := Rollout{Plan: &Plan{Options: deploy.Plan.Options, Undoes: "earlier"}}
	resume := Order{Overrides: []string{HoldSmoke}}
	result := func(status int) SmokeResult { return SmokeResult{Path: "/", Status: status, Passes: status == 200} }

	for name, tt := range map[string]struct {
		rollout     Rollout
		before, now int
		fails       bool
		warning     string
	}{
		"good":                 {deploy, 200, 200, false, ""},
		"repaired":             {deploy, 500, 200, false, ""},
		"broken":               {deploy, 200, 500, true, ""},
		"removed":              {deploy, 200, 404, true, ""},
		"silent":               {deploy, 200, 0, true, ""},
		"failed before":        {deploy, 0, 500, false, "did not pass before"},
		"forced":               {forced, 200, 500, false, "-force"},
		"forced without need":  {forced, 500, 500, false, "did not pass before"},
		"resumed deploy":       {Rollout{Plan: deploy.Plan, Order: resume}, 200, 500, true, ""},
		"restart":              {restart, 200, 403, true, ""},
		"undo, broken":         {undo, 200, 503, true, ""},
		"undo, silent":         {undo, 200, 0, true, ""},
		"undo lacks the path":  {undo, 200, 404, false, "may lack"},
		"undo, failed before":  {undo, 500, 500, false, "did not pass before"},
		"undo, after a resume": {Rollout{Plan: undo.Plan, Order: resume}, 200, 500, false, "a resume"},
	} {
		before := NoteSmoke([]SmokeResult{result(tt.before)})
		v := tt.rollout.JudgeSmoke(Report{Smoke: before}, result(tt.now))
		rightWarning := strings.Contains(v.Warning, tt.warning) && (v.Warning == "") == (tt.warning == "")
		if (v.Failure != "") != tt.fails || !rightWarning || v.Forced != (tt.warning == "-force") {
			t.Errorf("%s: got %+v", name, v)
		}
	}
}

func TestJudgeSmokeOnAHostThatWasDown(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		health api.DeployHealth
		force  bool
		status int
		fails  bool
	}{
		"healthy service":          {health: api.DeployHealthy, status: 500, fails: true},
		"behind nginx":             {health: api.DeployHealthUnknown, status: 503, fails: true},
		"failing service":          {health: api.DeployFailing, status: 500},
		"undo, or a plan of 0.7.0": {status: 500},
		"forced":                   {health: api.DeployHealthy, force: true, status: 500},
		"path that never existed":  {health: api.DeployHealthy, status: 404},
		"no answer":                {health: api.DeployHealthy},
	} {
		r := Rollout{Plan: &Plan{Options: api.RolloutOptions{Deploy: true, Force: tt.force}, Start: Start{Health: tt.health}}}
		v := r.JudgeSmoke(Report{Down: true}, SmokeResult{Path: "/", Status: tt.status})
		if (v.Failure != "") != tt.fails || (v.Warning != "") == tt.fails || v.Forced != tt.force {
			t.Errorf("%s: got %+v", name, v)
		}
	}
}

func TestNoteSmokeOfTwoInstances(t *testing.T) {
	t.Parallel()
	got := NoteSmoke([]SmokeResult{
		{Path: "/a", Passes: true}, {Path: "/b", Passes: true},
		{Path: "/a", Passes: true}, {Path: "/b"},
	})
	if !slices.Equal(got.Passed, []string{"/a"}) {
		t.Errorf("got %q", got.Passed)
	}
}
