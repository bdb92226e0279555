package observe

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// at returns a time in seconds since the install.
func at(seconds int) time.Time { return time.Unix(1_700_000_000+int64(seconds), 0) }

// lived returns a worker that the install has started, after steps such as "crash@15 start@16".
func lived(steps string) Instance {
	i := Instance{Part: "worker", Image: "shop:v2", Created: at(0)}
	for step := range strings.FieldsSeq("start@0 " + steps) {
		var what string
		var seconds int
		_, _ = fmt.Sscan(strings.Replace(step, "@", " ", 1), &what, &seconds)
		event := func(kind EventKind) { i.Events = append(i.Events, Event{kind, at(seconds)}) }
		end := func(kind EventKind, phase Phase) {
			event(kind)
			if i.Phase, i.Failed, i.Finished = phase, kind == FailedExit, at(seconds); phase == Restarting {
				i.Restarts++
			}
		}
		switch what {
		case "start":
			event(Start)
			i.Phase, i.Failed, i.Started = Running, false, at(seconds)
		case "crash":
			end(FailedExit, Restarting)
		case "recycle":
			end(CleanExit, Restarting)
		case "fail":
			end(FailedExit, Exited)
		case "exit":
			end(CleanExit, Exited)
		case "stop":
			event(StopRequest)
		case "unhealthy":
			event(Unhealthy)
			i.Health = what
		case "healthy":
			event(Healthy)
			i.Health = what
		case "starting":
			i.Health = what
		case "paused":
			i.Phase = Halted
		case "changing":
			i.Phase = Changing
		case "never":
			i.Policy = Never
		case "on-failure":
			i.Policy = OnFailure
		case "overflow":
			i.Events = nil
		case "temporary":
			i.Temporary = true
		case "v1":
			i.Image, i.Created = "shop:v1", at(seconds)
		default:
			panic(step)
		}
	}
	return i
}

// withWeb returns a running web server, and the workers of a list with commas.
func withWeb(workers string) Facts {
	f := Facts{Instances: []Instance{{Part: "web", Image: "shop:v2", Phase: Running}}}
	for steps := range strings.SplitSeq(workers, ",") {
		if steps != "none" {
			f.Instances = append(f.Instances, lived(steps))
		}
	}
	return f
}

func shop() Expected {
	return Expected{Release: "v2", Began: at(0), Project: "shop", Services: []Service{
		{Name: "worker", Image: "shop:v2", Replicas: 1, Worker: true}, {Name: "web", Image: "shop:v2", Replicas: 1},
	}}
}

func verdict(o api.Observation, settling bool) string {
	var words []string
	for _, d := range o.Differences {
		words = append(words, fmt.Sprintf("%s %.0f", d.Code, time.Duration(d.Age).Seconds()))
	}
	if settling {
		words = append(words, "settling")
	}
	return strings.Join(words, ", ")
}

func TestCompare(t *testing.T) {
	t.Parallel()
	oneShot := func(e *Expected) { e.Services[0].OneShot = true }
	lenient := func(e *Expected) { e.Services[0].OneShot, e.Lenient = true, true }
	wasUnhealthy := func(e *Expected) { e.Services[0].WasUnhealthy = true }
	untested := func(e *Expected) { e.Services[0].Untested = true }
	server := func(e *Expected) { e.Services[0].Worker = false }
	sidecar := func(e *Expected) { e.Services[0] = Service{Name: "worker", Replicas: 1} }
	replicas := func(n int) func(*Expected) { return func(e *Expected) { e.Services[0].Replicas = n } }
	unit := func(e *Expected) {
		*e = Expected{Release: "v2", Began: at(10), Ended: at(20), Unit: "worker", Portless: true}
	}
	const loop = "crash@1 start@27 crash@28 start@79 crash@80 "
	for _, c := range []struct {
		name    string
		change  func(*Expected)
		workers string
		now     int
		want    string
	}{
		{"new", nil, "", 29, "settling"},
		{"settled", nil, "", 30, ""},
		{"only workers settle", server, "", 1, ""},
		{"missing", nil, "none", 50, "missing 0"},
		{"stopped", nil, "stop@40 exit@40", 50, "stopped 10"},
		{"paused", nil, "paused", 50, "stopped 0"},
		{"another image", nil, "v1@40", 50, "wrong-image 10"},
		{"image of a sidecar", sidecar, "v1", 50, ""},
		{"no replicas", replicas(0), "none", 50, ""},
		{"one of two replicas", replicas(2), "", 50, "missing 0"},
		{"each replica crashes once", replicas(2), "crash@40 start@40,crash@40 start@40", 50, "settling"},
		{"stopped leftover", nil, ",v1 fail@1", 50, ""},
		{"temporary leftover", nil, "fail@40,v1 temporary paused", 50, "stopped 10"},
		{"temporary name in use", nil, "temporary", 50, ""},

		{"one crash", nil, "crash@40 unhealthy@40", 40, "settling"},
		{"after one crash", nil, "crash@40 start@41", 70, "settling"},
		{"settled after one crash", nil, "crash@40 start@41", 71, ""},
		{"two crashes", nil, "crash@15 start@15 crash@30", 30, "crashing 0, settling"},
		{"between crashes", nil, "crash@15 start@15 crash@30 start@30", 59, "crashing 29, settling"},
		{"crashes far apart", nil, "crash@15 start@15 crash@315 start@315", 316, "settling"},
		{"long pause of Docker", nil, loop, 139, "crashing 111, settling"},
		{"not yet recovered", nil, loop + "start@140", 149, "crashing 121, settling"},
		{"recovered", nil, loop + "start@140", 150, "settling"},
		{"recovered from rare crashes", nil, "crash@100 start@100 crash@200 start@200", 260, ""},
		{"exits with 0", nil, "recycle@10 start@10 recycle@20 start@20 recycle@30", 30, ""},
		{"exits with 0 after a crash", nil, "crash@5 start@5 recycle@20 start@20", 35, ""},
		{"two restarts by hand", nil, "stop@40 fail@40 start@41 stop@42 fail@52 start@53", 54, ""},
		{"within a restart by hand", nil, "stop@40 fail@40", 41, "starting 1"},
		{"crashes after a restart by hand", nil, "stop@1 fail@1 start@1 crash@2 start@2 crash@3", 3, "crashing 0, settling"},
		{"restarts of unknown cause", nil, "crash@15 start@15 crash@30 start@30 overflow", 40, ""},
		{"restarts that must be crashes", nil, "on-failure crash@15 start@15 crash@30 start@30 overflow", 44, "crashing 14, settling"},
		{"crash without an event", nil, "crash@40 overflow", 40, "settling"},

		{"unhealthy", nil, "unhealthy@40", 50, "unhealthy 10"},
		{"no verdict", nil, "starting", 50, "starting 50"},
		{"unhealthy as before", wasUnhealthy, "unhealthy@40", 50, "tolerated 10"},
		{"no verdict as before", wasUnhealthy, "starting", 50, "tolerated 50"},
		{"first verdict", untested, "starting", 50, "starting 50"},
		{"never healthy", untested, "unhealthy@40", 50, "tolerated 10"},
		{"healthy for a while", untested, "healthy@5 unhealthy@40", 50, "unhealthy 10"},
		{"healthy at last", wasUnhealthy, "healthy", 50, ""},

		{"one-shot runs", oneShot, "", 5, "starting 5"},
		{"exits with 0 at once", nil, "start@40 exit@41 start@41 exit@42 start@42 exit@43 start@43", 44, "tolerated 0"},
		{"has stopped exiting at once", nil, "start@40 exit@41 start@41 exit@42 start@42 exit@43 start@43", 54, ""},
		{"one-shot has ended", oneShot, "v1 exit@1", 5, ""},
		{"one-shot was removed", oneShot, "none", 5, ""},
		{"one-shot that nothing awaits was removed", func(e *Expected) { e.Services[0].MayEnd = true }, "none", 900, ""},
		{"one-shot has failed", oneShot, "fail@1", 5, "one-shot-failed 4"},
		{"one-shot keeps failing", oneShot, "crash@1 start@1 crash@2", 5, "one-shot-failed 3"},
		{"one-shot in a rollback", lenient, "fail@1", 5, "tolerated 4"},
		{"one-shot ends after the install", nil, "never exit@20", 21, ""},
		{"one-shot fails after a rollback", func(e *Expected) { e.Lenient = true }, "never fail@20", 21, "tolerated 1"},
		{"a stopped worker is no one-shot", nil, "never stop@20 exit@20", 900, "stopped 880"},
		{"a server is no one-shot", server, "never exit@20", 21, "stopped 1"},

		{"unit", unit, "start@10", 50, ""},
		{"new unit", unit, "start@10", 49, "settling"},
		{"old process", unit, "", 50, "not-restarted 30"},
		{"missing unit", unit, "none", 50, "missing 0"},
		{"unit starts", unit, "changing", 50, "starting 0"},
		{"unit has ended", unit, "start@15 exit@40", 50, "stopped 10"},
		{"crashes of the release before", unit, "crash@11 start@11 crash@12 start@19", 21, "settling"},
		{"unit crashes", unit, "crash@21 start@21 crash@22", 23, "crashing 1, settling"},
		{"unit waits long after a crash", unit, "crash@21", 321, "stopped 300"},
		{"clock before the install", unit, "", 5, "settling"},
	} {
		comparison := Comparison{Expected: shop()}
		if c.change != nil {
			c.change(&comparison.Expected)
		}
		if got := verdict(comparison.Compare(withWeb(c.workers), at(c.now))); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestSuccessiveFacts(t *testing.T) {
	t.Parallel()
	c := Comparison{Expected: shop()}
	for _, step := range []struct {
		workers string
		now     int
		want    string
	}{
		{"crash@1 start@1 crash@2", 5, "crashing 3, settling"},
		{"fail@9", 10, "stopped 8"},
		{"unknown", 11, "not-known 0"},
		{"unknown", 15, "not-known 4"},
		{"none", 20, "missing 18"},
		{"", 40, ""},
		{"crash@1 start@1 crash@2 start@2 crash@41", 41, "crashing 1, settling"},
		{"never exit@50", 50, ""},
		{"none", 60, ""},
	} {
		var got string
		if step.workers == "unknown" {
			got = verdict(c.Unknown("no answer", at(step.now)), false)
		} else {
			got = verdict(c.Compare(withWeb(step.workers), at(step.now)))
		}
		if got != step.want {
			t.Errorf("at %d: got %q, want %q", step.now, got, step.want)
		}
	}
}

func TestObservation(t *testing.T) {
	t.Parallel()
	o, _ := (&Comparison{Expected: shop()}).Compare(Facts{Instances: []Instance{lived("v1")}}, at(0))
	const want = "{v1 [{web  missing} {worker shop:v1 }] [{wrong-image worker the container of worker has the image shop:v1, not shop:v2 0} " +
		"{missing web the container of web is missing 0}]}"
	if got := fmt.Sprint(o); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestUnitAfterBootWithWrongClock(t *testing.T) {
	t.Parallel()
	c := Comparison{Expected: Expected{Release: "v2", Unit: "worker", Began: at(100)}}
	if o, _ := c.Compare(Facts{Instances: []Instance{lived("")}, Booted: at(200)}, at(300)); o.Release != "v2" || o.Differences != nil {
		t.Errorf("got %+v", o)
	}
}
