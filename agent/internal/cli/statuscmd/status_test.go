package statuscmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// healthyFacts are those of one agent without problems.
func healthyFacts() (f statusFacts) {
	f.agent = agentstatus.Status{Name: "m0", Gossip: true, SupportsExternal: true, Ready: true}
	f.nodes.value = api.MembersResponse{Confidence: &api.Confidence{Synced: true}, Members: []api.Member{{Name: "m0", Status: api.StatusAlive}}}
	return f
}

func TestStatusOfALargeClusterIsOneScreenOfText(t *testing.T) {
	if testing.Short() {
		t.Skip("tries many cases")
	}
	t.Parallel()
	const evil = "\x1b[2J\nNothing needs attention.\xff\u009b"
	long := evil + strings.Repeat("x", 500)
	f := healthyFacts()
	f.versions.value.Versions = map[string]string{}
	for i := range 1000 {
		name, key := fmt.Sprint("m", i+1, evil), fmt.Sprint("key", i, long)
		m := api.Member{Name: name, Status: api.StatusAlive, Damped: i%7 == 0, Registered: []service.Instance{
			{ID: "a", Name: fmt.Sprint("s", i%200, long), Weight: 1, Status: service.Critical, Output: long},
		}}
		if i%10 == 0 {
			m.Status = api.StatusFailed
		}
		f.nodes.value.Members = append(f.nodes.value.Members, m)
		f.versions.value.Versions[name] = fmt.Sprint("v", i%50, evil)
		f.stores.value.Members = append(f.stores.value.Members, api.KVMember{Name: name, Failing: 1, FailingKey: key, Unsaved: evil})
		f.rollouts.value = append(f.rollouts.value, api.Rollout{Key: key, State: api.RolloutPaused, Reason: long})
		f.deployed.value = append(f.deployed.value, api.Entry{Key: key, Value: []byte(evil), Size: len(evil)})
		f.sites.value.Sites = append(f.sites.value.Sites, api.Site{Name: name, State: api.SiteDown, Problem: long})
	}
	r := f.report()
	text := r.text(time.Now(), false)
	if lines := strings.Count(text, "\n"); lines > 34 || len(text) > 4000 {
		t.Errorf("%d lines, %d bytes:\n%s", lines, len(text), text)
	}
	for _, want := range []string{"901 alive, 100 failed", "195 more: gossip service ls -all", "gossip why -service", " is down", "cannot save", "more: gossip status -all"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
	for _, text := range []string{text, r.text(time.Now(), true)} {
		if text != output.EscapeControls(text) || strings.Contains(text, "\nNothing") {
			t.Errorf("the text of members controls the screen:\n%.2000q", text)
		}
	}
}

func TestStatusIsNotHealthyIfAPartIsUnread(t *testing.T) {
	t.Parallel()
	if r := healthyFacts().report(); r.Level != api.LevelOK {
		t.Fatalf("%+v", r)
	}
	err := errors.New("broken pipe")
	for want, change := range map[string]func(*statusFacts){
		"Members   unknown: broken pipe":              func(f *statusFacts) { f.nodes.err = err },
		"Services  unknown: broken pipe":              func(f *statusFacts) { f.nodes.err = err },
		"Deployed  unknown: broken pipe":              func(f *statusFacts) { f.deployed.err = err },
		"Rollouts  unknown: broken pipe":              func(f *statusFacts) { f.rollouts.err = err },
		"Sites     unknown: broken pipe":              func(f *statusFacts) { f.sites.err = err },
		"Unchecked versions: broken pipe":             func(f *statusFacts) { f.versions.err = err },
		"Unchecked failover: broken pipe":             func(f *statusFacts) { f.failover.err = err },
		"Unchecked entries: broken pipe":              func(f *statusFacts) { f.stores.err = err },
		"Unchecked agent: no answer within -timeout":  func(f *statusFacts) { f.doctor.err = context.DeadlineExceeded },
		"Unchecked entries: no answer from m1":        func(f *statusFacts) { f.stores.value.Members = []api.KVMember{{Name: "m1", Status: api.KVSilent}} },
		"Services  unknown: the agent appears isolat": func(f *statusFacts) { f.nodes.value.Confidence.Isolated = true },
	} {
		f := healthyFacts()
		change(&f)
		r := f.report()
		if text := r.text(time.Now(), false); r.Level == api.LevelOK || r.Level == api.LevelWarn ||
			!strings.Contains(text, want) || strings.Contains(text, "Nothing needs") {
			t.Errorf("level %s, want %q in:\n%s", r.Level, want, text)
		}
	}
}

func TestStatusNamesTheRemedyOfAWaitOnce(t *testing.T) {
	t.Parallel()
	f := healthyFacts()
	f.agent.Ready = false
	f.agent.Waits = map[string]string{"decision": "two stores; choose one"}
	f.doctor.value.Local = []api.Finding{
		{Check: "ready", Level: api.LevelWarn, Text: "waits for: decision"},
		{Check: "entries", Level: api.LevelFault, Code: codes.StoreConflict, Text: "two stores", Remedy: "adopt"},
	}
	if r := f.report(); *r.Cluster.Ready || len(r.Attention) != 1 || r.Attention[0].Remedy != "adopt" {
		t.Errorf("%+v", r)
	}
}

func TestStatusTellsHowALaterRolloutHasEnded(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		key   string
		phase api.RolloutPhase
		want  string
	}{
		{"app/a", api.PhaseReturned, "app/a  v1  written for all members just now; later rollout: rolled-back\n"},
		{"app/a", api.PhaseReturnFailed, "; later rollout: rollback failed on m0\n"},
		{api.DeployKey("web"), api.PhaseReturned, " web  v1  written for all members just now; later deploy: rolled-back\n"},
		{api.DeployKey("web"), api.PhaseReturnFailed, "; later deploy: rollback failed on m0\n"},
	} {
		f := healthyFacts()
		f.deployed.value = []api.Entry{{Key: tt.key, Value: []byte("v1"), Version: 1, Time: time.Now()}}
		f.rollouts.value = []api.Rollout{{
			Key: tt.key, StableVersion: 1, State: api.RolloutRolledBack, Members: []api.RolloutMember{{Name: "m0", Phase: tt.phase}},
		}}
		if text := f.report().text(time.Now(), false); !strings.Contains(text, tt.want) {
			t.Errorf("no %q in:\n%s", tt.want, text)
		}
	}
}

func TestStatusClaimsNothingAgainstWhatIsSeen(t *testing.T) {
	t.Parallel()
	key := api.DeployKey("web")
	deleted := func(last api.Rollout) func(*statusFacts) {
		return func(f *statusFacts) {
			f.deploys.value, f.deployed.value = nil, []api.Entry{{Key: key, Deleted: true}}
			f.rollouts.value = []api.Rollout{last, {Key: key, State: api.RolloutRolledBack}}
		}
	}
	for _, tt := range []struct {
		want   string
		level  api.Level
		change func(*statusFacts)
	}{
		{"; differs on m0\n", api.LevelOK, func(f *statusFacts) {
			f.deploys.value[0].Hosts[0].Observed = &api.Observation{Differences: []api.Difference{{Code: api.DifferenceImage}}}
		}},
		{"web  1 of 1 available  requests fail\n", api.LevelFault, func(f *statusFacts) {
			f.doctor.value.Local = []api.Finding{{Check: "balancers", Level: api.LevelFault, Code: api.CodeRequestsFail, Subject: "web"}}
		}},
		{"available  requests not counted\n", api.LevelOK, func(f *statusFacts) { f.uncounted = []string{"web"} }},
		{"repaired just now; it has failed on m0\n", api.LevelOK, func(f *statusFacts) {
			f.rollouts.value = []api.Rollout{{
				Key: key, State: api.RolloutPromoted, Version: 1, Ended: time.Now(), Code: "members-failed", Reason: "it has failed on m0",
				Options: api.RolloutOptions{Deploy: true, Repair: true},
			}}
		}},
		{"web  0 of 0 available", api.LevelFault, func(f *statusFacts) {
			f.nodes.value.Members[0].Tags, f.deploys.value[0].Hosts = nil, nil
		}},
		{"Deployed  none", api.LevelOK, deleted(api.Rollout{Key: key, State: api.RolloutPromoted, Version: 1})},
		{"Deployed  none", api.LevelOK, deleted(api.Rollout{Key: key, State: api.RolloutRolledBack, StableVersion: 1})},
		{"(no release)  first deploy: rolled-back", api.LevelOK, deleted(api.Rollout{Key: key, State: api.RolloutRolledBack})},
	} {
		f := healthyFacts()
		f.nodes.value.Members[0].Tags = map[string]string{"svc:web": "80"}
		f.deployed.value = []api.Entry{{Key: key, Value: []byte("v2"), Version: 1}}
		f.deploys.value = []api.DeployStatus{{Service: "web", Release: "v2", Balanced: true, Hosts: []api.DeployHost{{Name: "m0"}}}}
		tt.change(&f)
		r := f.report()
		if text := r.text(time.Now(), false); r.Level != tt.level || !strings.Contains(text, tt.want) {
			t.Errorf("level %s, want %s and %q in:\n%s", r.Level, tt.level, tt.want, text)
		}
	}
}
