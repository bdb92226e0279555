package promises

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// This file has the bad days on which a comparison of hosts misleads: they share a database, a
// restart cures one of them, all fail already, or a second job changes them.

// longOutage outlasts a deploy, its rollback and its repetition.
const longOutage = time.Hour

// recentRequests is the time before a deploy whose requests show which hosts are sick.
const recentRequests = 15 * time.Second

// generateSharedDay has a random source of its own, so that it changes no day of generateBadDay.
func generateSharedDay(seed uint64) badDay {
	g := generator{Rand: rand.New(rand.NewPCG(seed, 9))}
	day := badDay{
		command:   g.pick("deploy", "deploy", "deploy", "deploy", "deploy", "deploy", "undo", "restart"),
		stable:    g.pick("", "", "", "", "", failsMost, failsMost, exhaustsDatabase),
		candidate: g.pick("", "", "", exhaustsDatabase, exhaustsDatabase, failsSome, failsPages, failsCheck),
		rate:      []float64{clearRate, 10, 50}[g.IntN(3)],
	}
	for range 1 + g.IntN(5) {
		day.hosts += g.pick(".", ".", ".", g.pick(stuckPages, stuckPages, stuckCheck, failsPages))
	}

	// A deploy has up to three waves, of about 15 s each.
	anyMoment := func() time.Duration {
		return time.Duration(100+g.IntN(15000*min(len(day.hosts), 3))) * time.Millisecond
	}
	if g.IntN(5) < 2 {
		day.outageAt = anyMoment()
		day.outage = []time.Duration{2 * time.Second, 5 * time.Second, 9 * time.Second, 25 * time.Second, longOutage}[g.IntN(5)]
	}
	if g.IntN(3) == 0 {
		day.secondAt = anyMoment()
		day.second = "v4"
		if day.command == "deploy" {
			day.second = g.pick("v3", "v4")
		}
	}
	return day
}

// repeatAfterOutage checks the remedy for a good release that a long outage has rolled back.
func (day badDay) repeatAfterOutage(t *testing.T, a *application, first dayResult) {
	goodDeploy := day.command == "deploy" && day.harmless(day.candidate) && day.second == ""
	if !goodDeploy || !first.is(api.RolloutRolledBack) {
		return
	}

	outageEnds := a.databaseAway.most
	beginsInOutage := time.Now().Before(outageEnds.Add(recentRequests))
	r := a.command(t, "deploy", "v3")

	// The outage has hidden a host with a fault of its own, which then looks like one of the release.
	hidesBrokenHost := beginsInOutage && r.ended.After(outageEnds) && strings.Contains(day.hosts, failsPages)
	if hidesBrokenHost && r.is(api.RolloutRolledBack) {
		time.Sleep(recentRequests)
		r = a.command(t, "deploy", "v3")
	}
	keptInOutage := r.is(api.RolloutPromoted) && r.Rollout.FailedShare >= 0.5
	if r.err != nil && !keptInOutage {
		t.Errorf("the repeated command has failed\nday: %+v\ninstalls: %s\nerror: %v", day, a.installs(), r.err)
	}
}

func liveSharedDay(t *testing.T, seed uint64) {
	day := generateSharedDay(seed)
	day.live(t, day.repeatAfterOutage)
}

func TestSharedDaySeeds(t *testing.T) {
	for _, seed := range fixedSeeds(t) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { liveSharedDay(t, seed) })
	}
}

func TestSharedDays(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		badDay
		installs string
	}{
		"release exhausts the database": {badDay{hosts: "...", candidate: exhaustsDatabase}, "v3,v2 - -"},
		"fix frees the database":        {badDay{hosts: "...", stable: exhaustsDatabase}, "v3 v3 v3"},
		"bad release and a stuck host":  {badDay{hosts: "P..", candidate: failsSome}, "- v3,v2 -"},
		"the same with two hosts":       {badDay{hosts: "P.", candidate: failsSome}, "v3,v2 v3,v2"},
		"good release and a stuck host": {badDay{hosts: "P."}, "v3 v3"},
		"fix makes it worse":            {badDay{hosts: "..", stable: failsMost, candidate: failsPages}, "v3,v2 -"},
		"fix helps a little":            {badDay{hosts: "..", stable: failsMost, candidate: failsSome}, "v3 v3"},
		"outage in the last watch":      {badDay{hosts: "..", outageAt: 17 * s, outage: 5 * s}, "v3 v3"},
		"long outage":                   {badDay{hosts: "..", outageAt: 5 * s, outage: longOutage}, "v3,v2 -"},
		"undo exhausts the database":    {badDay{hosts: "..", candidate: exhaustsDatabase, command: "undo"}, "v1 v1"},
		"pause names the hosts":         {badDay{hosts: "CpC.", candidate: failsSome, rate: clearRate}, "v3 v3 v3 v3"},
		"newer job": {
			badDay{hosts: "..", candidate: exhaustsDatabase, second: "v4", secondAt: 8 * s}, "v3,v2,v4 v4",
		},
		"job is retried after its rollback": {
			badDay{hosts: "..", candidate: exhaustsDatabase, second: "v3", secondAt: 20 * s}, "v3,v2,v3,v2 -",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c.command = cmp.Or(c.command, "deploy")
			c.rate = cmp.Or(c.rate, 10)
			c.live(t, func(t *testing.T, a *application, r dayResult) {
				if got := a.installs(); got != c.installs {
					t.Errorf("the hosts installed %q, want %q; the command returned: %v", got, c.installs, r.err)
				}
				c.repeatAfterOutage(t, a, r)
			})
		})
	}
}
