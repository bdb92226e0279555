package rollouts

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

const stillFails = "v2 is the release of web, but requests still fail"

// database fails all requests during its outage. The fleet's mu protects it.
type database struct {
	*fleet
	outageEnds time.Time
}

// withDatabase runs a test with counted requests. Of ten requests to v2, some fail.
func withDatabase(t *testing.T, hosts int, failing uint64, test func(*testing.T, *database)) {
	withDeploys(t, hosts, func(t *testing.T, f *fleet) {
		db := &database{fleet: f}
		f.countRequests(func(s *server) uint64 {
			switch {
			case s.release == "fix":
				return 0
			case time.Now().Before(db.outageEnds):
				return 10
			case s.release == "v2":
				return failing
			}
			return 0
		})
		test(t, db)
	})
}

func (db *database) failFor(outage time.Duration) {
	db.change(0, func(*server) { db.outageEnds = time.Now().Add(outage) })
}

// A job restarts the database just before its deploy.
func TestDeployWaitsOutANewOutage(t *testing.T) {
	for name, c := range map[string]struct {
		outage  time.Duration
		failing uint64 // of ten requests, with the new release
		watch   int
	}{
		"all pages fail":  {6 * time.Second, 10, 10},
		"some pages fail": {6 * time.Second, 3, 10},
		"slow restart":    {18 * time.Second, 10, 10},
		"short watch":     {6 * time.Second, 10, 1},
		"no watch":        {6 * time.Second, 10, 0},
		"good release":    {6 * time.Second, 0, 10},
	} {
		t.Run(name, func(t *testing.T) {
			withDatabase(t, 1, c.failing, func(t *testing.T, db *database) {
				db.failFor(c.outage)
				j := db.job(0, "v2", func(r *client.DeployRequest) { r.Options.Watch = seconds(c.watch) })
				if c.failing == 0 {
					j.succeeds()
				} else {
					j.fails("web keeps v1")
				}
				if r := j.result.Rollout; r.Health != api.DeployHealthy {
					t.Errorf("got %+v", r)
				}
			})
		})
	}
}

func TestDeployFailsIfTheOutageLasts(t *testing.T) {
	for name, c := range map[string]struct{ hosts, watch int }{
		"one host": {1, 10}, "three hosts": {3, 10}, "short watch": {1, 1}, "no watch": {1, 0}, "no watch, three hosts": {3, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withDatabase(t, c.hosts, 0, func(t *testing.T, db *database) {
				db.failFor(time.Hour)
				r := db.job(0, "v2", func(r *client.DeployRequest) { r.Options.Watch = seconds(c.watch) }).fails(stillFails).Rollout
				if r.State != api.RolloutPromoted || r.FailedShare != 1 {
					t.Errorf("got %+v", r)
				}

				// A retry of the job succeeds only when the requests do.
				db.job(0, "v2").fails(stillFails)
				db.failFor(0)
				time.Sleep(15 * time.Second)
				db.job(0, "v2").succeeds()
			})
		})
	}
}

func TestDeployToleratesFewerErrorsThanBefore(t *testing.T) {
	withDatabase(t, 1, 3, func(t *testing.T, db *database) {
		db.failFor(time.Hour)
		time.Sleep(20 * time.Second)
		j := db.job(0, "v2", defaultWatch)
		db.awaitDeploy(0, func(api.Deploy) bool { return true })
		db.failFor(0)
		if r := j.succeeds().Rollout; r.FailedShare != 0.3 {
			t.Errorf("got %+v", r)
		}
	})
}

func TestOutageDelaysNoRemedyForLong(t *testing.T) {
	for name, c := range map[string]struct {
		age     time.Duration // of the outage
		undo    bool
		longest time.Duration
	}{
		"fix of a new outage": {longest: 30 * time.Second},
		"fix of an older one": {age: 20 * time.Second, longest: 6 * time.Second},
		"undo":                {undo: true, longest: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withDatabase(t, 3, 0, func(t *testing.T, db *database) {
				db.job(0, "fix").succeeds()
				db.job(0, "v2").succeeds()
				time.Sleep(time.Minute)
				db.failFor(time.Hour)
				time.Sleep(c.age)

				began := time.Now()
				j := db.job(0, "fix", func(r *client.DeployRequest) {
					if c.undo {
						r.Release, r.Undo = "", true
					}
				})
				db.awaitDeploy(0, func(api.Deploy) bool { return true })
				if took := time.Since(began); took > c.longest {
					t.Errorf("the start took %v", took)
				}
				j.succeeds()
			})
		})
	}
}

func TestCancelledJobStartsNoDeployAfterTheOutage(t *testing.T) {
	withDatabase(t, 1, 0, func(_ *testing.T, db *database) {
		db.failFor(15 * time.Second)
		j := db.job(0, "v2")
		time.Sleep(7 * time.Second)
		j.cancel()
		j.fails("canceled")
		db.endsWith("v1")
	})
}

// A client of 0.10.0, or the web page, would take a refusal as final.
func TestOutageRefusesNoClientThatCannotWait(t *testing.T) {
	withDatabase(t, 1, 0, func(_ *testing.T, db *database) {
		db.failFor(time.Hour)
		db.key = api.DeployKey("web")
		db.start(0, "fix", asDeploy)
		db.result(0, api.RolloutPromoted, "")
	})
}
