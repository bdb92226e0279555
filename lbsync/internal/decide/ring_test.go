package decide_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/desired"
)

// The servers of a ring keep their place while they are expected to return, so that no keys move.
func TestInterruptedServersKeepTheirPlace(t *testing.T) {
	t.Parallel()
	const up = "a+ b+"
	patient := func(s *config.Service) {
		s.Drain.Interrupted = 10 * time.Minute
		s.Guard.FailedGrace = 10 * time.Minute
	}
	stillCritical := func(v *decide.View) { v.Members[1].Registered[0].Status = service.Critical }
	ring := []setting{onRing, patient}
	runScenarios(t, map[string]scenario{
		"a critical server": {with: ring, before: "a b", moments: []moment{
			{members: "a b=critical", up: up, want: "a b+drain", wake: 600 * sec},
		}},
		"not without a ring": {with: []setting{patient}, before: "a b", moments: []moment{
			{members: "a b=critical", up: up, want: "a b+drain", wake: 30 * sec},
		}},
		"in maintenance": {with: ring, before: "a b", moments: []moment{
			{members: "a b=maintenance", up: up, want: "a b+drain", wake: 600 * sec},
		}},
		"not after a leave": {with: ring, before: "a b", moments: []moment{
			{members: "a b=left", up: up, want: "a b+drain", wake: 30 * sec},
		}},
		"a critical server whose host then fails": {with: ring, before: "a b", moments: []moment{
			{members: "a b=critical", up: up, want: "a b+drain"},
			{at: 100 * sec, members: "a b=failed", up: up, edit: stillCritical, want: "a b+drain", wake: 700 * sec},
		}},
		"a flapping server": {with: ring, before: "a b", moments: []moment{
			{members: "a b=flapping", up: up, want: "a b", wake: 600 * sec},
			{at: 600 * sec, members: "a b=flapping", up: up, want: "a"},
		}},
		"an operator can drain a failed server": {with: ring, before: "a b", moments: []moment{
			{members: "a b=failed", up: up, want: "a b", wake: 600 * sec},
			{at: sec, members: "a b=failed", up: up, orders: drains("b"), want: "a b+drain", wake: 31 * sec},
		}},
		"but only on a ring": {with: []setting{patient}, before: "a b", moments: []moment{
			{members: "a b=failed", up: up, orders: drains("b"), want: "a b"},
		}},
		"a drain does not hide that a server withdrew": {with: ring, before: "a b", moments: []moment{
			{members: "a b=withdrawn", up: up, distrust: true, orders: drains("b"), want: "a b", held: "b:view"},
		}},
	})
}

func TestInterruptionsAreReportedAndSaved(t *testing.T) {
	t.Parallel()
	services := web(graceful)
	onRing(&services[0])
	d := decide.New(services, nil)
	d.Step(start, reported("a b", ""), true)

	for n, s := range []struct {
		members, drained string
		want             string
		save             bool
	}{
		{"a b x=critical", "", "", false},
		{"a b=failed", "", "b", true},
		{"a b=failed", "", "b", false},
		{"a b=critical", "", "b", false},
		{"a b=held", "b", "", true},
	} {
		view := reported(s.members, "a+ b+")
		view.Overrides = map[string]decide.Overrides{"web": drains(s.drained)}
		st, _ := d.Step(start, view, true)
		if got := strings.Join(st[0].Interrupted, " "); got != s.want || st[0].SaveNow != s.save {
			t.Errorf("step %d: %q are interrupted, and SaveNow is %t", n, got, st[0].SaveNow)
		}
	}
}

// Weights stay only while a new scale would move keys: the heaviest server is down, but on the ring.
func TestWhenWeightsFollowTheMembers(t *testing.T) {
	t.Parallel()
	capped := func(s *config.Service) { s.Spec.HighWeights = desired.WeightsCap }
	for name, tt := range map[string]struct {
		with    []setting
		members string // the weight of a falls from 100 to 50
		want    string
	}{
		"the heaviest has failed, and d is new": {[]setting{onRing}, "a b c=failed d", "[100 100 256 200]"},
		"without a ring":                        {nil, "a b c=failed", "[50 100 256]"},
		"with capped weights":                   {[]setting{onRing, capped}, "a b c=failed", "[50 100 256]"},
		"a lighter server has failed":           {[]setting{onRing}, "a b=failed c", "[50 100 256]"},
	} {
		services := web(graceful)
		for _, apply := range tt.with {
			apply(&services[0])
		}
		d := decide.New(services, nil)
		step := func(members string, weights ...uint16) {
			view := reported(members, "")
			for n, m := range view.Members {
				m.Registered[0].Weight = weights[n]
			}
			d.Step(start, view, true)
		}

		step("a b c", 100, 100, 256)
		step(tt.members, 50, 100, 256, 200)

		var weights []uint16
		for _, srv := range d.Status("web").Service.Servers {
			weights = append(weights, srv.Weight)
		}
		if got := fmt.Sprint(weights); got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}
