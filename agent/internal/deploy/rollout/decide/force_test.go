package decide

import (
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

func TestDriverNamesOverriddenGuards(t *testing.T) {
	t.Parallel()
	const othersDown = " c=waiting,down d=waiting,down e=waiting,down"
	for name, tt := range map[string]struct {
		wave    int
		members string
		change  func(*Plan, *Cluster)
		want    force.Guard
	}{
		"next wave":    {1, "a=updated", nil, ""},
		"one leave":    {2, "a=updated,left b=updated", nil, ""},
		"second leave": {2, "a=updated,left b=applying,left", nil, force.MembersLeft},
		"last server":  {2, "a=updated,critical" + othersDown, nil, force.LastInstance},
		"only server":  {2, "a=updated,critical" + othersDown, func(p *Plan, _ *Cluster) { p.Servers["web"] = 1 }, ""},
		"late view": {2, "a=updated,critical" + othersDown, func(_ *Plan, c *Cluster) {
			c.Updating = map[string]int{"web": 1}
		}, ""},
		"paused rollout": {1, "a=updated", func(_ *Plan, c *Cluster) { c.BlockedUnlessForced = true }, force.PausedRollout},
		"other service": {1, "a=updated", func(_ *Plan, c *Cluster) {
			c.Bystanders = []Bystander{{"db", "db", "a"}}
		}, force.OtherServices},
		"no requests": {1, "a=updated", func(p *Plan, _ *Cluster) {
			p.Options.Deploy = true
			p.Options.MaxErrors = "5%"
		}, force.FewRequests},
		"broken by an undo": {3, "a=updated b=failed,error,critical c=failed,error,critical", func(p *Plan, _ *Cluster) {
			p.Options.Deploy = true
			p.Undoes = "earlier"
		}, force.MembersBroken},
	} {
		r, cluster := situation(Progress{State: api.RolloutRunning, Wave: tt.wave, Proven: true}, tt.members)
		r.Plan.Servers = map[string]int{"web": 5}
		r.Plan.Options.Force = true
		if tt.change != nil {
			tt.change(r.Plan, &cluster)
		}

		got := settle(new(Driver), &r, &cluster)
		if got.Progress.Overridden != force.Set(tt.want) || len(got.Progress.Admit) == 0 {
			t.Errorf("%s: got %q with the guards %q, want an admission with %q", name, got, got.Progress.Overridden, tt.want)
		}
	}
}

func TestForcedUndoNamesItsErrors(t *testing.T) {
	t.Parallel()
	for failed, want := range map[uint64]force.Guard{0: "", 30: force.UndoErrors, 100: force.UndoErrors} {
		r, cluster := situation(Progress{State: api.RolloutRunning, Wave: 1}, "a=updated")
		r.Plan.Options.Deploy = true
		r.Plan.Options.Force = true
		r.Plan.Undoes = "earlier"

		var d Driver
		d.Decide(r, cluster)
		for n := range uint64(10) {
			d.Count(r, map[Counter]Responses{{"lb", "a"}: {n * 100, n * failed}, {"lb", "b"}: {n * 100, 0}}, "")
		}
		cluster.Now = cluster.Now.Add(r.Plan.Watch())
		if got := d.Decide(r, cluster).Progress; got.Overridden != force.Set(want) || got.Wave != 2 {
			t.Errorf("with %d%% errors: got %+v, want wave 2 with %q", failed, got, want)
		}
	}
}
