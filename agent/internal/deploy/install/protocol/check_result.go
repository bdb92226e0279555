package protocol

import svc "github.com/gossip/gossip/agent/service"

// This file turns a report into the check of a service without a port. The 30 seconds that a worker
// must run are in ../observe/compare.go.

// Check returns the result of the check of a worker. It is never a warning, which would fail the gate:
// deploys and 'gossip status' have their own rules for what is not known, or still starts.
func (r Report) Check() (status svc.Status, output string) {
	failure := r.Observed.Failure()
	switch {
	case failure != nil:
		return svc.Critical, failure.Text
	case r.Observed != nil && len(r.Observed.Differences) > 0:
		return svc.Passing, r.Observed.Differences[0].Text
	case r.Order.Release == "":
		return svc.Critical, "no release is installed"
	case r.Observed == nil:
		return svc.Passing, r.Order.Release + " is installed, but it is not known what runs"
	}
	return svc.Passing, r.Order.Release + " runs"
}
