package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/atomicfile"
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
	r := New(Config{Path: filepath.Join(n.dir, "services.json"), Before: n.instances, Boot: n.boot, Log: log, Publish: func(list []service.Instance) {
		n.lock.Lock()
		defer n.lock.Unlock()
		n.instances = list
		for _, i := range list {
			if i.ID != "" { // not the node
				n.statuses[i.Status] = true
			}
		}
	}})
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

// The services of tags exist until the member has left, so they must stay out of traffic.
func TestCloseKeepsMaintenance(t *testing.T) {
	onNode(t, "leave", func(n *node) {
		n.must(n.register(unchecked))
		n.must(n.Maintenance("", true, ""))
		n.Close()
		n.lock.Lock()
		defer n.lock.Unlock()
		if len(n.instances) != 1 || n.instances[0].ID != "" || n.instances[0].Status != service.Maintenance {
			n.t.Errorf("got %+v, want only the node", n.instances)
		}
	})
}

func TestUnusableFiles(t *testing.T) {
	onNode(t, "failed save", func(n *node) {
		synctest.Wait()
		n.must(os.Remove(n.dir))
		for i, err := range []error{
			n.register(ttl), n.report(service.Warning), n.report(service.Warning), n.Drain("", true),
			n.Maintenance("web", true, ""), n.register(`{"name":"db"}`), n.Deregister("db"),
		} {
			if !errors.Is(err, atomicfile.ErrNotSaved) {
				n.t.Errorf("change %d: got %v", i, err)
			}
		}
		time.Sleep(5 * time.Second)
		n.is(service.Maintenance)
		n.must(os.Mkdir(n.dir, 0o700))
		time.Sleep(2 * time.Second)
		n.restartAfter(0)
		n.always(service.Maintenance)
	})
	onNode(t, "damaged", func(n *node) {
		n.must(n.register(unchecked))
		n.crash()
		n.write("services.json", "{")
		n.start()
		if data, err := os.ReadFile(n.cfg.Path + ".damaged"); string(data) != "{" || len(n.instances) > 0 {
			n.t.Errorf("kept %q, %v; still published: %v", data, err, n.instances)
		}
	})
	onNode(t, "newer", func(n *node) {
		n.crash()
		n.write("checks.json", `{"format":2}`)
		if err := CheckFile(n.cfg.Path); err == nil || !strings.Contains(err.Error(), "checks.json") {
			n.t.Errorf("got %v", err)
		}
	})
}

func TestAdmit(t *testing.T) {
	onNode(t, "refusal changes nothing", func(n *node) {
		n.must(n.register(ttl))
		full := errors.New("full")
		n.cfg.Admit = func(list []service.Instance) error { return fmt.Errorf("%w: %d", full, len(list)) }
		for _, err := range []error{n.register(`{"name":"db"}`), n.Configure([]definition.Service{web("web"), web("db")}, nil)} {
			if fmt.Sprint(err) != "full: 2" {
				n.t.Errorf("got %v", err)
			}
		}
		n.must(errors.Join(n.register(ttl), n.Configure(nil, nil), n.report(service.Warning)))
		n.is(service.Warning)
		n.restartAfter(0)
		n.is(service.Warning)
	})
}

// TestManyResults: results that arrive together are published together, and a single one at once.
func TestManyResults(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const n = 200
		var publications, passing atomic.Int64
		r := New(Config{Log: hclog.NewNullLogger(), Publish: func(list []service.Instance) {
			publications.Add(1)
			passing.Store(int64(len(slices.DeleteFunc(slices.Clone(list), func(i service.Instance) bool { return !i.Available() }))))
		}})
		var services []definition.Service
		for i := range n {
			id := fmt.Sprint("s", i)
			services = append(services, definition.Service{
				ID: id, Name: id, Checks: []definition.Check{{ID: id, ServiceID: id, Type: definition.TypeTTL, TTL: time.Hour}},
			})
		}
		runner := check.New(check.Config{Log: hclog.NewNullLogger(), Changed: r.Changed})
		must := (&node{t: t}).must
		must(r.Configure(services, nil))
		r.Start(runner)
		for _, s := range services {
			must(runner.Update(s.ID, service.Passing, ""))
			time.Sleep(time.Millisecond)
		}
		time.Sleep(maxPause)
		if publications.Load() > n/10 || passing.Load() != n {
			t.Errorf("%d publications, with %d of %d passing", publications.Load(), passing.Load(), n)
		}
		must(runner.Update("s7", service.Critical, ""))
		if synctest.Wait(); passing.Load() != n-1 || r.Status("s7") != service.Critical {
			t.Errorf("after a single failure, %d pass, and its service is %s", passing.Load(), r.Status("s7"))
		}
		must(runner.Stop(t.Context()))
	})
}

// A damaged file neither ends an order of an operator, nor makes one of a Hold.
func TestOrdersSurviveDamage(t *testing.T) {
	t.Parallel()
	for name, order := range map[string]func(*node){
		"maintenance":         func(n *node) { n.must(n.Maintenance("web", true, "disk")) },
		"maintenance of node": func(n *node) { n.must(n.Maintenance("", true, "disk")) },
		"drain":               func(n *node) { n.must(n.Drain("web", true)) },
		"drain of node":       func(n *node) { n.must(n.Drain("", true)) },
		"hold":                func(n *node) { n.Hold("handlers") },
	} {
		onNode(t, name, func(n *node) {
			n.must(n.register(unchecked))
			order(n)
			want := fmt.Sprint(n.states)
			n.crash()
			n.must(os.Truncate(filepath.Join(n.dir, "services.json"), 9))
			n.start()
			if got := fmt.Sprint(n.states); got != want {
				n.t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}
