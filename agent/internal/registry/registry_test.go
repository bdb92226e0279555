package registry

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// fakeChecks has the results that a test sets.
type fakeChecks struct {
	ids     []string
	results map[string]check.Result
}

func (f *fakeChecks) Set(checks []definition.Check, removed ...string) {
	f.ids = slices.DeleteFunc(f.ids, func(id string) bool { return slices.Contains(removed, id) })
	for _, c := range checks {
		f.ids = append(f.ids, c.ID)
		if _, ok := f.results[c.ID]; !ok {
			f.results[c.ID] = check.Result{Status: c.Status}
		}
	}
	f.ids = slices.Compact(slices.Sorted(slices.Values(f.ids)))
}

// asList returns a Config.Publish that passes all published instances to a function, sorted by ID.
func asList(receive func([]service.Instance)) func([]service.Instance, []string) {
	published := map[string]service.Instance{}
	return func(changed []service.Instance, removed []string) {
		for _, i := range changed {
			published[i.ID] = i
		}
		for _, id := range removed {
			delete(published, id)
		}
		receive(slices.SortedFunc(maps.Values(published), func(a, b service.Instance) int { return strings.Compare(a.ID, b.ID) }))
	}
}

func (f *fakeChecks) Unreported() []string             { return nil }
func (f *fakeChecks) Results() map[string]check.Result { return f.results }
func (f *fakeChecks) Result(id string) check.Result    { return f.results[id] }

func (f *fakeChecks) Update(id string, status service.Status, output string) error {
	f.results[id] = check.Result{Status: status, Output: output, Since: time.Now()}
	return nil
}

func (f *fakeChecks) Renew(string)              {}
func (f *fakeChecks) Paused(time.Duration)      {}
func (f *fakeChecks) RunNow(string)             {}
func (f *fakeChecks) Recheck(string)            {}
func (f *fakeChecks) Remeasure(string)          {}
func (f *fakeChecks) Discard(string)            {}
func (f *fakeChecks) Invalidate(string, string) {}
func (f *fakeChecks) Next() <-chan struct{}     { return nil }
func (f *fakeChecks) Wake()                     {}

func (f *fakeChecks) Restore(id string, last check.Result) { f.results[id] = last }

func (r *rig) configure(t *testing.T, services []definition.Service, checks []definition.Check) {
	t.Helper()
	if err := r.Configure(services, checks); err != nil {
		t.Fatal(err)
	}
}

type rig struct {
	*Registry
	checks    *fakeChecks
	path      string
	published string
}

func newRig(t *testing.T, path string, before ...service.Instance) *rig {
	t.Helper()
	r := &rig{checks: &fakeChecks{results: map[string]check.Result{}}, path: path, published: "nothing"}
	r.Registry = New(Config{Path: path, Before: before, Log: hclog.NewNullLogger(), Publish: asList(func(list []service.Instance) {
		r.published = ""
		for _, i := range list {
			if i.ID == "" { // the node
				continue
			}
			r.published += fmt.Sprintf("%s %s %d", i.ID, i.Status, i.Weight)
			if i.Drain {
				r.published += " drain"
			}
			if i.Output != "" {
				r.published += " (" + i.Output + ")"
			}
			r.published += "; "
		}
	})})
	r.Start(r.checks)
	return r
}

func (r *rig) result(id string, status service.Status) {
	r.checks.results[id] = check.Result{Status: status, Output: "it is " + string(status), Since: time.Now()}
	r.Refresh()
}

func web(id string, checks ...string) definition.Service {
	s := definition.Service{ID: id, Name: "web", Port: 80, Weights: definition.Weights{Passing: 2, Warning: 1}}
	for _, c := range checks {
		s.Checks = append(s.Checks, definition.Check{ID: c, Name: c, ServiceID: id, TCP: "localhost:80", Interval: time.Second})
	}
	s.Complete()
	return s
}

func TestRegistry(t *testing.T) {
	t.Parallel()
	r := newRig(t, filepath.Join(t.TempDir(), "services.json"))
	r.configure(t, []definition.Service{web("file")}, []definition.Check{{ID: "disk", Name: "disk", Status: service.Passing}})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		name string
		do   func()
		want string
	}{
		{"start", func() {}, "file passing 200; "},
		{"a new service has no traffic before its check", func() { must(r.Register(web("w1", "a", "b"), false)) },
			"file passing 200; w1 critical 200 (a: no result yet); "},
		{"one of two checks passes", func() { r.result("a", service.Passing) }, "file passing 200; w1 critical 200 (b: no result yet); "},
		{"both", func() { r.result("b", service.Passing) }, "file passing 200; w1 passing 200; "},
		{"warning", func() { r.result("b", service.Warning) }, "file passing 200; w1 warning 100 (b: it is warning); "},
		{"a node check counts for all services", func() { r.result("disk", service.Critical) },
			"file critical 200 (disk: it is critical); w1 critical 200 (disk: it is critical); "},
		{"the disk is free again", func() { r.result("disk", service.Passing); r.result("b", service.Passing) }, "file passing 200; w1 passing 200; "},
		{"maintenance", func() { must(r.Maintenance("w1", true, "upgrade")) }, "file passing 200; w1 maintenance 200 (upgrade); "},
		{"drain of the node", func() { must(r.Drain("", true)) }, "file passing 200 drain; w1 maintenance 200 drain (upgrade); "},
		{"back", func() { must(r.Drain("", false)); must(r.Maintenance("w1", false, "")) }, "file passing 200; w1 passing 200; "},
		{"registered again: other checks stay, and a new one counts with its initial status", func() { must(r.Register(web("w1", "c"), false)) },
			"file passing 200; w1 critical 200 (c: no result yet); "},
		{"the new one fails", func() { r.result("c", service.Critical) }, "file passing 200; w1 critical 200 (c: it is critical); "},
		{"registered again: other checks go", func() { must(r.Register(web("w1", "a"), true)) }, "file passing 200; w1 passing 200; "},
		{"reload", func() { r.configure(t, []definition.Service{web("other")}, nil) }, "other passing 200; w1 passing 200; "},
		{"deregistered", func() { must(r.Deregister("w1")) }, "other passing 200; "},
		{"leave", r.Close, ""},
		{"nothing after that", func() { r.Refresh(); must(r.Register(web("w2"), false)) }, ""},
	} {
		step.do()
		if r.published != step.want {
			t.Errorf("%s: got %q, want %q", step.name, r.published, step.want)
		}
	}
	for name, err := range map[string]error{
		"unknown service":     r.Deregister("nothing"),
		"unknown maintenance": r.Maintenance("nothing", true, ""),
	} {
		if !errors.Is(err, ErrUnknown) {
			t.Errorf("%s: got %v, want ErrUnknown", name, err)
		}
	}
	if err := r.Deregister("other"); err == nil || !strings.Contains(err.Error(), "configuration file") {
		t.Errorf("deregister a configured service: got %v", err)
	}
}

// TestCheckIDs: results are kept by the ID of the check, so no two checks may have the same.
func TestCheckIDs(t *testing.T) {
	t.Parallel()
	r := newRig(t, "")
	if err := r.Register(web("w1", "a", "b"), false); err != nil {
		t.Fatal(err)
	}
	for name, err := range map[string]error{
		"check of another service":         r.Register(web("w2", "a"), false),
		"node check, like a service check": r.RegisterCheck(definition.Check{ID: "a", Name: "a"}),
	} {
		if err == nil || !strings.Contains(err.Error(), `another check with the ID "a"`) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	r.configure(t, []definition.Service{web("file", "a")}, nil)
	if got := fmt.Sprint(r.checks.ids); got != "[a b]" {
		t.Errorf("a file has the same ID: got the checks %s, want [a b]", got)
	}
}

// TestExpire: a service whose check stays critical is deregistered if its definition says so.
func TestExpire(t *testing.T) {
	t.Parallel()
	r := newRig(t, "")
	s := web("w1", "a")
	s.Checks[0].DeregisterCriticalServiceAfter = time.Minute
	if err := r.Register(s, false); err != nil {
		t.Fatal(err)
	}
	r.result("a", service.Critical)
	r.Expire(time.Now().Add(59 * time.Second))
	if r.published == "" {
		t.Error("deregistered too early")
	}
	r.Expire(time.Now().Add(61 * time.Second))
	if r.published != "" {
		t.Errorf("got %q, want no service", r.published)
	}
}

func TestSeparateCheckUsesTheAddressOfItsService(t *testing.T) {
	r := newRig(t, "")
	web := definition.Service{Name: "web", Address: "10.0.0.7", Port: 8080}
	extra := definition.Check{Name: "extra", ServiceID: "web", HTTP: "/ready", Interval: time.Second}
	web.Complete()
	extra.Complete()
	r.configure(t, []definition.Service{web}, []definition.Check{extra})
	if got := r.Checks()[0].HTTP; got != "http://10.0.0.7:8080/ready" {
		t.Errorf("the check asks %s", got)
	}
}

func TestTroubleOfTheAgentDeregistersNothing(t *testing.T) {
	const fragile = `{"name":"web","port":80,"check":{"tcp":"127.0.0.1:80","interval":"10s","deregister_critical_service_after":"1m"}}`
	for name, paused := range map[string]bool{"shortage": false, "pauses": true} {
		onNode(t, name, func(n *node) {
			began := time.Now()
			n.probe = func(string) service.Status {
				if at := time.Since(began); !paused && at > 20*time.Second && at < 10*time.Minute {
					return "not started"
				}
				return service.Critical
			}
			n.restartAfter(0)
			n.must(n.register(fragile))
			for range 20 {
				if time.Sleep(30 * time.Second); paused {
					n.resume(n.t.Context(), 30*time.Second)
				}
			}
			n.is(service.Critical)
			if time.Sleep(2 * time.Minute); n.HasServices() {
				n.t.Error("the service stays after the trouble has ended")
			}
		})
	}
}

func TestConcurrentRegistrations(t *testing.T) {
	onNode(t, "ttl", func(n *node) {
		var clients sync.WaitGroup
		for i := range 32 {
			clients.Go(func() {
				n.must(n.register(fmt.Sprintf(`{"name":"s%d","check":{"ttl":"1m"}}`, i)))
				n.must(n.UpdateCheck(fmt.Sprint("service:s", i), service.Critical, ""))
			})
		}
		clients.Wait()
		n.always(service.Critical)
		if n.restartAfter(0); len(n.Checks()) != 32 {
			n.t.Errorf("%d of 32 checks are saved", len(n.Checks()))
		}
	})
}

func TestChangeOfRunningService(t *testing.T) {
	for name, tt := range map[string]struct {
		first, then string
		want        service.Status
	}{
		"new check":          {unchecked, polled, service.Critical},
		"new critical check": {unchecked, strings.Replace(polled, `"}}`, `","status":"critical"}}`, 1), service.Critical},
		"new ttl check":      {unchecked, ttl, service.Critical},
		"new passing check":  {unchecked, passingTTL, service.Passing},
		"same check":         {polled, polled, service.Passing},
		"another type":       {polled, ttl, service.Critical},
	} {
		onNode(t, name, func(n *node) {
			n.must(n.register(tt.first))
			time.Sleep(time.Second)
			n.is(service.Passing)
			n.must(n.register(tt.then))
			n.is(tt.want)
		})
	}
	onNode(t, "registration renews the ttl", func(n *node) {
		for range 3 {
			n.must(n.register(passingTTL))
			time.Sleep(9 * time.Minute)
		}
		n.always(service.Passing)
		n.must(n.report(service.Critical))
		n.must(n.register(passingTTL))
		n.is(service.Critical)
	})
}

func TestAdmit(t *testing.T) {
	onNode(t, "refusal changes nothing", func(n *node) {
		n.must(n.register(ttl))
		full := errors.New("full")
		n.cfg.Admit = func(changed []service.Instance, removed []string) error {
			return fmt.Errorf("%w: %d %v", full, len(changed), removed)
		}
		for want, err := range map[string]error{
			"full: 1 []": n.register(`{"name":"db"}`),
			"full: 2 []": n.Configure([]definition.Service{web("web"), web("db")}, nil),
		} {
			if fmt.Sprint(err) != want {
				n.t.Errorf("got %v, want %s", err, want)
			}
		}
		n.must(errors.Join(n.register(ttl), n.Configure(nil, nil), n.report(service.Warning)))
		n.is(service.Warning)
		n.restartAfter(0)
		n.is(service.Warning)
	})
}
