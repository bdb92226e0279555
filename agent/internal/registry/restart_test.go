package registry

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// node is a registry with real checks and files, in virtual time.
type node struct {
	*Registry
	t     *testing.T
	dir   string
	crash func()
	boot  string
	probe func(name string) service.Status // nil runs the checks

	lock      sync.Mutex
	instances []service.Instance
	statuses  map[service.Status]bool // published since the start
}

// The check polled passes within a second.
const (
	polled     = `{"name":"web","port":80,"check":{"alias_service":"other"}}`
	ttl        = `{"name":"web","port":80,"check":{"ttl":"10m"}}`
	passingTTL = `{"name":"web","port":80,"check":{"ttl":"10m","status":"passing"}}`
	unchecked  = `{"name":"web","port":80}`
)

func onNode(t *testing.T, name string, test func(*node)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			n := &node{t: t, dir: filepath.Join(t.TempDir(), "data")}
			n.must(os.Mkdir(n.dir, 0o700))
			n.start()
			defer func() { n.crash() }()
			test(n)
		})
	})
}

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Error(err)
	}
}

func (n *node) start() {
	n.statuses = map[service.Status]bool{}
	log := hclog.NewNullLogger()
	r := New(Config{Path: filepath.Join(n.dir, "services.json"), Before: n.instances, Boot: n.boot, Log: log, Publish: asList(func(list []service.Instance) {
		n.lock.Lock()
		defer n.lock.Unlock()
		n.instances = list
		for _, i := range list {
			if i.ID != "" { // not the node
				n.statuses[i.Status] = true
			}
		}
	})})
	runner := check.New(check.Config{
		Log: log, Changed: func(id string, result check.Result) { r.Changed(id, result) },
		Alias: func(string) service.Status { return service.Passing }, Simulate: n.probe,
	})
	n.must(r.Configure(nil, nil))
	r.Start(runner)
	n.lock.Lock()
	clear(n.statuses) // other members see nothing before Start has returned
	for _, i := range n.instances {
		if i.ID != "" {
			n.statuses[i.Status] = true
		}
	}
	n.lock.Unlock()
	ctx, cancel := context.WithCancel(n.t.Context())
	go r.Run(ctx)
	n.Registry, n.crash = r, func() {
		cancel()
		n.must(runner.Stop(n.t.Context()))
		synctest.Wait()
	}
}

func (n *node) restartAfter(down time.Duration) {
	n.crash()
	time.Sleep(down)
	n.start()
}

func (n *node) register(text string) error {
	var object map[string]any
	n.must(json.Unmarshal([]byte(text), &object))
	s, err := definition.ServiceFromObject(object, true)
	n.must(err)
	return n.Register(s, false)
}

func (n *node) report(status service.Status) error { return n.UpdateCheck("service:web", status, "") }

func (n *node) write(file, content string) {
	n.must(os.WriteFile(filepath.Join(n.dir, file), []byte(content), 0o600))
}

// is checks the published status of the only instance.
func (n *node) is(want service.Status) {
	n.t.Helper()
	synctest.Wait()
	n.lock.Lock()
	defer n.lock.Unlock()
	list := slices.DeleteFunc(slices.Clone(n.instances), func(i service.Instance) bool { return i.ID == "" })
	if len(list) != 1 || list[0].Status != want {
		n.t.Errorf("got %+v, want one %s instance", n.instances, want)
	}
}

// always checks every publication since the start.
func (n *node) always(want service.Status) {
	n.t.Helper()
	synctest.Wait()
	n.lock.Lock()
	defer n.lock.Unlock()
	if len(n.statuses) != 1 || !n.statuses[want] {
		n.t.Errorf("published %v, want only %s", n.statuses, want)
	}
}

func TestStatusAfterCrash(t *testing.T) {
	for name, tt := range map[string]struct {
		service string
		down    time.Duration
		want    service.Status
	}{
		"short":       {polled, time.Minute, service.Passing},
		"long":        {polled, 91 * time.Second, service.Passing},
		"no checks":   {unchecked, time.Hour, service.Passing},
		"within ttl":  {passingTTL, 4 * time.Minute, service.Passing},
		"ttl expired": {passingTTL, 6 * time.Minute, service.Critical},
	} {
		onNode(t, name, func(n *node) {
			n.must(n.register(tt.service))
			time.Sleep(5*time.Minute + 29*time.Second)
			n.restartAfter(tt.down)
			n.always(tt.want)
		})
	}
	onNode(t, "deadline of the last report", func(n *node) {
		n.must(n.register(ttl))
		n.must(n.report(service.Passing))
		time.Sleep(5*time.Minute + time.Second)
		n.must(n.report(service.Passing))
		n.restartAfter(9 * time.Minute)
		time.Sleep(59 * time.Second)
		n.always(service.Passing)
		time.Sleep(time.Second)
		n.is(service.Critical)
	})
	for _, content := range []string{"", `{"checks":{"service:web":{"service":"web","type":"ttl","status":"passing","expires":"2100-01-01T00:00:00Z"}}}`} {
		onNode(t, "power failure", func(n *node) {
			n.must(n.register(passingTTL))
			n.must(n.report(service.Critical))
			n.crash()
			n.write("checks.json", content)
			n.start()
			n.always(service.Critical)
		})
	}
	onNode(t, "file of a release without deadlines", func(n *node) {
		n.must(n.register(ttl))
		n.crash()
		n.write("services.json", `{"services":{"web":{"id":"web","name":"web","checks":[{"id":"service:web","service_id":"web",
			"status":"critical","type":"ttl","ttl":600000000000,"output_max_size":4096}]}},"reports":{"service:web":{"status":"passing"}}}`)
		n.restartAfter(time.Hour)
		n.always(service.Passing)
	})
}

// TestRestart: registrations and orders survive a restart, and services keep their state until their checks have results.
func TestRestart(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "services.json")
	r := newRig(t, path)
	job := definition.Service{ID: "job", Name: "job", Weights: definition.Weights{Passing: 1}, Checks: []definition.Check{{TTL: time.Hour}}}
	job.Complete()
	for _, err := range []error{
		r.Register(web("w1", "a", "b"), false), r.Register(web("w2", "c"), false), r.Maintenance("w2", true, "broken"), r.Register(job, false),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := r.UpdateCheck("service:job", service.Warning, "slow"); err != nil {
		t.Fatal(err)
	}
	r.Refresh()
	since := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	r = newRig(t, path, service.Instance{ID: "w1", Name: "web", Status: service.Passing, Since: since})
	want := func(when, w1 string) {
		t.Helper()
		if want := "job warning 0 (Service 'job' check: slow); " + w1 + "; w2 maintenance 200 (broken); "; r.published != want {
			t.Errorf("%s: got %q, want %q", when, r.published, want)
		}
	}
	want("after a restart", "w1 passing 200")
	if got := r.Services()[1].Instance.Since; !got.Equal(since) {
		t.Errorf("the service is passing since %v, want %v", got, since)
	}
	r.result("a", service.Critical) // while the other check has no result yet
	want("after the first check", "w1 critical 200 (a: it is critical)")
	if got := r.Services()[1].Instance.Since; !got.After(since) {
		t.Errorf("the service is critical since %v", got)
	}
}
