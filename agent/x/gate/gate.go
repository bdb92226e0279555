// Package gate decides whether a host is healthy again after a change. Rollouts, updates of a
// service and Terraform's gates all use it. It is pure.
//
// [Note] records the status of each check before the change. [Baseline.Judge] then requires each
// check to be no worse than that. A check that was bad before excuses only itself.
package gate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/service"
)

// Instance is an instance of a service with its own checks. The checks of the node form an Instance
// without a Service and an ID.
type Instance struct {
	Service string  `json:"service,omitempty"`
	ID      string  `json:"id,omitempty"`
	Checks  []Check `json:"checks,omitempty"`
	// Updating means that another update is changing the instance, so its results say nothing yet.
	Updating bool `json:"updating,omitempty"`
	// Withheld means that an operator has drained the instance, or put it into maintenance.
	Withheld bool `json:"withheld,omitempty"`
	// Container means that the instance is deregistered only if its container is removed.
	Container bool `json:"container,omitempty"`
}

// Check is the state of a health check.
type Check struct {
	ID     string         `json:"id"`
	Name   string         `json:"name,omitempty"`
	TTL    bool           `json:"ttl,omitempty"` // the agent cannot run it
	Status service.Status `json:"status"`        // after thresholds
	// Last is the result of the last run or report. It is "" if there was none since the agent was
	// asked to run the check again.
	Last   service.Status `json:"last,omitempty"`
	Output string         `json:"output,omitempty"`
}

// Is reports whether one of the names is the ID or the name of the check.
func (c Check) Is(names []string) bool {
	return slices.Contains(names, c.ID) || c.Name != "" && slices.Contains(names, c.Name)
}

// Stage is the time of a verdict.
type Stage int

const (
	// Changed is directly after the change. A ttl check of a service needs a new report.
	Changed Stage = iota
	// Watched is any later time. A report that has not expired counts.
	Watched
)

// Renews reports whether a check of an instance needs a new result at this stage.
func (s Stage) Renews(i Instance, c Check) bool { return !c.TTL || s == Changed && i.Service != "" }

// Baseline is the state before a change. Rollouts store it as JSON.
type Baseline struct {
	Instances []Noted  `json:"instances,omitempty"`
	Ignore    []string `json:"ignore,omitempty"` // IDs or names of checks
	// Any, unless empty, excuses this status for every check. It is for stored reports that
	// lack the results of single checks.
	Any service.Status `json:"any,omitempty"`
}

// Noted is an instance before the change.
type Noted struct {
	Service string `json:"service,omitempty"`
	ID      string `json:"id,omitempty"`
	Checks  int    `json:"checks,omitempty"` // the number of its checks that are not ignored
	// Withheld means that an operator had drained the instance, or put it into maintenance.
	Withheld bool `json:"withheld,omitempty"`
	// Container is as in Instance.
	Container bool `json:"container,omitempty"`
	// Bad has the checks that did not pass, by their ID without that of the instance.
	Bad map[string]service.Status `json:"bad,omitempty"`
}

// key identifies a check, also after its instance has registered with another ID.
func key(i Instance, c Check) string {
	if i.ID == "" {
		return c.ID
	}
	return strings.Replace(c.ID, i.ID, "*", 1)
}

// Note records the state of the instances before a change, as the baseline for Judge. A check that
// is noted as bad may stay bad after the change. A single failed run must not excuse a broken release
// in that way, so a check counts as bad only if both its status and its last result are bad. ignore
// has the IDs or names of checks that do not count.
func Note(before []Instance, ignore []string) *Baseline {
	b := &Baseline{Ignore: ignore}
	for _, i := range before {
		n := Noted{Service: i.Service, ID: i.ID, Withheld: i.Withheld, Container: i.Container}
		for _, c := range i.Checks {
			if c.Is(ignore) {
				continue
			}
			n.Checks++

			// Take the better of the last result and the status.
			status := c.last(Watched, i)
			if status.Worse(c.Status) {
				status = c.Status
			}

			if status.Worse(service.Passing) {
				if n.Bad == nil {
					n.Bad = map[string]service.Status{}
				}
				n.Bad[key(i, c)] = status
			}
		}
		b.Instances = append(b.Instances, n)
	}
	return b
}

// Has reports whether a check had a status other than passing.
func (b *Baseline) Has(status service.Status) bool {
	return slices.ContainsFunc(b.Instances, func(n Noted) bool { return n.has(status) })
}

func (n Noted) has(status service.Status) bool {
	return slices.Contains(slices.Collect(maps.Values(n.Bad)), status)
}

// last returns the result that counts at a stage, or "" if there is none yet.
func (c Check) last(s Stage, i Instance) service.Status {
	if s.Renews(i, c) {
		return c.Last
	}
	return cmp.Or(c.Last, c.Status)
}

// CheckError is a check that does not pass.
type CheckError struct {
	Instance string         // its ID; "" is the node
	Check    string         // its name
	Status   service.Status // "" if the check has no result
	Output   string
}

func (f *CheckError) Error() string {
	output := cmp.Or(f.Output, "no output")
	if f.Status == service.Warning {
		output = "warning: " + output
	}
	if f.Check == service.DefaultCheck(f.Instance, f.Instance).Name {
		return fmt.Sprintf("the check of %s does not pass: %s", f.Instance, output)
	}
	return fmt.Sprintf("check %q of %s does not pass: %s", f.Check, cmp.Or(f.Instance, "the node"), output)
}

// Verdict compares the checks of a host with its baseline.
type Verdict struct {
	// Worse is a check whose last result is worse than before, or nil.
	Worse *CheckError
	// Open is a check that lacks a result, or the successes that its thresholds require, or nil.
	Open *CheckError
	// Excused are the checks that do not pass, and did not before.
	Excused []*CheckError
	// Down is an excused check, if these keep all instances out of traffic. The host then cannot show
	// that the change is good.
	Down *CheckError
	// Replaced has the IDs of instances that have registered again with another ID.
	Replaced []string
}

// Err returns nil if the host has passed.
func (v Verdict) Err() error {
	if f := cmp.Or(v.Worse, v.Open); f != nil {
		return f
	}
	return nil
}

// Critical returns an excused check that keeps an instance out of traffic, or nil.
func (v Verdict) Critical() *CheckError {
	at := slices.IndexFunc(v.Excused, func(f *CheckError) bool { return f.Status == service.Critical })
	if at >= 0 {
		return v.Excused[at]
	}
	return nil
}

// Judge compares the instances after a change with the baseline, and returns the verdict for the
// whole host. No check may be worse than before, and new checks must pass. An additional instance
// is compared with an earlier instance of its service, if there is one. There are three special cases:
//   - A restarted program may register with a new ID. That new instance is judged as the successor
//     of an instance of the same service that is gone or does not pass.
//   - An instance that an operator has taken out of traffic since the baseline (it is retired) may
//     fail its checks, unless the operator has taken all instances out.
//   - A change that scales a service down removes containers. That is no failure if another instance
//     of the service passes.
func (b *Baseline) Judge(now []Instance, s Stage) (all Verdict) {
	var added []Instance // the instances that are not in the baseline
	for _, i := range now {
		if !slices.ContainsFunc(b.Instances, i.is) {
			added = append(added, i)
		}
	}
	someNotWithheld := slices.ContainsFunc(now, func(i Instance) bool { return i.Service != "" && !i.Withheld })

	// The checks of the node form an instance without a service. Keep its verdict apart, for Down.
	var ofServices []Verdict
	var ofNode Verdict
	mustPass := map[string]bool{} // the services with an instance that is not excused as critical
	record := func(serviceName string, v Verdict) {
		if v.Critical() == nil {
			mustPass[serviceName] = true
		}
		if serviceName == "" {
			ofNode = v
		} else {
			ofServices = append(ofServices, v)
		}
	}

	// Judge the instances of the baseline. There may be too few successors for all, so begin with
	// the instances that had the fewest bad checks.
	healthiestFirst := slices.SortedStableFunc(slices.Values(b.Instances), func(a, b Noted) int {
		return len(a.Bad) - len(b.Bad)
	})
	var removed []Noted // containers without a successor
	for _, noted := range healthiestFirst {
		at := slices.IndexFunc(now, func(i Instance) bool { return i.is(noted) })
		registered := at >= 0
		verdict := noted.gone()
		if registered {
			verdict = b.judge(noted, now[at], s)
			if someNotWithheld && noted.retired(now[at], verdict) {
				continue
			}
		}

		next := slices.IndexFunc(added, func(i Instance) bool { return i.Service == noted.Service })
		successorAvailable := next >= 0
		if !registered && !successorAvailable {
			// The instance is gone, so it has no checks that could count for Down.
			if noted.Container {
				removed = append(removed, noted)
			} else {
				all.add(verdict)
			}
			continue
		}

		needsSuccessor := !registered || verdict.Err() != nil
		if needsSuccessor && successorAvailable {
			successor := added[next]
			added = slices.Delete(added, next, next+1)
			all.Replaced = append(all.Replaced, noted.ID)
			verdict = b.judge(noted, successor, s)
			if someNotWithheld && noted.retired(successor, verdict) {
				continue
			}
		}
		record(noted.Service, verdict)
	}

	// Judge the new instances that are no successors. Such an instance may fail only the checks that
	// were bad for another instance of its service.
	for _, i := range added {
		record(i.Service, b.judge(b.sibling(i), i, s))
	}

	for _, noted := range removed {
		if !mustPass[noted.Service] {
			all.add(noted.gone())
		}
	}

	all.addHost(ofServices, ofNode)
	return all
}

// addHost adds the verdicts of a host's service instances and of its node checks, and sets Down.
// The host is down if checks that were critical before the change still keep all its instances
// out of traffic: either a check of the node, or a check of each instance.
func (v *Verdict) addHost(ofServices []Verdict, ofNode Verdict) {
	for _, instance := range ofServices {
		v.add(instance)
	}
	v.add(ofNode)

	v.Down = ofNode.Critical()
	allCritical := !slices.ContainsFunc(ofServices, func(instance Verdict) bool { return instance.Critical() == nil })
	if allCritical {
		v.Down = v.Critical()
	}
}

// retired reports whether an instance does not pass, and an operator has taken it out of traffic
// since the baseline.
func (n Noted) retired(now Instance, v Verdict) bool {
	return v.Err() != nil && now.Withheld && !n.Withheld
}

func (i Instance) is(n Noted) bool { return i.Service == n.Service && i.ID == n.ID }

// add merges another verdict into v. It keeps the first Worse and the first Open.
func (v *Verdict) add(other Verdict) {
	v.Worse = cmp.Or(v.Worse, other.Worse)
	v.Open = cmp.Or(v.Open, other.Open)
	v.Excused = append(v.Excused, other.Excused...)
}

// sibling returns the baseline for an additional instance: its program may have left its old
// registration behind.
func (b *Baseline) sibling(i Instance) Noted {
	for _, n := range b.Instances {
		if n.Service == i.Service {
			return Noted{Bad: n.Bad}
		}
	}
	return Noted{}
}

// gone returns the verdict for an instance that is no longer registered. It is a failure, unless
// the instance was critical before, or stands for a node whose checks are all ignored.
func (n Noted) gone() Verdict {
	uncheckedNode := n.Service == "" && n.Checks == 0
	if n.has(service.Critical) || uncheckedNode {
		return Verdict{}
	}
	return Verdict{Worse: &CheckError{Instance: n.ID, Check: "registration", Output: "it was deregistered"}}
}

// judge compares the checks of the instance i with n, its state before the change. A check that does
// not simply pass is Worse than before, still Open (undecided), or Excused because it was as bad.
func (b *Baseline) judge(n Noted, i Instance, s Stage) (v Verdict) {
	if i.Updating {
		return Verdict{Open: &CheckError{Instance: i.ID, Check: "update", Output: "another update is running"}}
	}

	missing := n.Checks // counts down to the number of checks that were removed
	for _, c := range i.Checks {
		fault := func(status service.Status, output string) *CheckError {
			return &CheckError{i.ID, cmp.Or(c.Name, c.ID), status, output}
		}
		last := c.last(s, i) // "" if the check has no new result yet
		before := cmp.Or(n.Bad[key(i, c)], b.Any, service.Passing)
		ignored := c.Is(b.Ignore)
		if !ignored {
			missing--
		}

		switch {
		case ignored:
			// An ignored check may have any result, but the result must be new. An old success could
			// give traffic to an instance that has lost its role, such as a former primary. Do not
			// wait for a ttl check, which the agent cannot run, or for a critical check, which gives
			// no traffic.
			if last == "" && !c.TTL && c.Status != service.Critical {
				v.Open = cmp.Or(v.Open, fault("", noResult))
			}
		case last.Worse(before):
			v.Worse = cmp.Or(v.Worse, fault(last, c.Output))
		case before == service.Critical && c.Status == service.Critical:
			// The check was critical, and still is.
			v.Excused = append(v.Excused, fault(c.Status, c.Output))
		case last == "":
			v.Open = cmp.Or(v.Open, fault("", noResult))
		case c.Status.Worse(before):
			// The last run was good enough, but the status has not followed it yet.
			v.Open = cmp.Or(v.Open, fault("", "it has fewer successes than success_before_passing"))
		case last != service.Passing:
			// The check does not pass, but is no worse than before.
			v.Excused = append(v.Excused, fault(last, c.Output))
		}
	}

	// Removing a check is a failure whenever removing the whole instance would be a failure.
	if missing > 0 && n.gone().Worse != nil {
		v.Worse = cmp.Or(v.Worse, &CheckError{
			Instance: i.ID,
			Check:    "registration",
			Output:   "one of its checks was removed",
		})
	}
	return v
}

const noResult = "no result since the update"
