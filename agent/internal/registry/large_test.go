package registry

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/atomicfile"
	"github.com/gossip/gossip/agent/service"
)

// onLargeNode is onNode with so many services that changes go to the journal.
func onLargeNode(t *testing.T, name string, test func(*node)) {
	onNode(t, name, func(n *node) {
		for i := range smallHost + 1 {
			n.must(n.register(fmt.Sprintf(`{"name":"other%d"}`, i)))
		}
		time.Sleep(time.Second)
		test(n)
	})
}

// summary describes all but the services of onLargeNode.
func (n *node) summary() string {
	synctest.Wait()
	var lines []string
	for _, s := range n.Services() {
		if strings.HasPrefix(s.ID, "other") {
			continue
		}
		line := fmt.Sprintf("%s:%d %s", s.ID, s.Port, s.Instance.Status)
		if s.Instance.Drain {
			line += " drain"
		}
		for _, c := range s.Checks {
			line += fmt.Sprintf(" %s=%s", c.ID, c.Result.Status)
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "; ")
}

func (n *node) has(want string) {
	n.t.Helper()
	if got := n.summary(); got != want {
		n.t.Errorf("got %q, want %q", got, want)
	}
}

func TestJournalOfRegistrations(t *testing.T) {
	const db, web = "db:0 passing", "web:80 passing"

	onLargeNode(t, "a registration and its results rewrite no file", func(n *node) {
		services, results := n.file("services.json"), n.file("checks.json")
		n.must(errors.Join(n.register(polled), n.register(`{"name":"db"}`), n.Deregister("db")))
		time.Sleep(2 * time.Second)
		if !bytes.Equal(services, n.file("services.json")) || !bytes.Equal(results, n.file("checks.json")) {
			n.t.Error("a file has changed")
		}
		n.restartAfter(0)
		n.has(web + " service:web=passing")
		n.always(service.Passing)
	})
	onLargeNode(t, "a crash cuts a line anywhere", func(n *node) {
		n.must(n.register(unchecked))
		first := len(n.file("checks.log"))
		n.must(n.register(`{"name":"db"}`))
		services, journal := n.file("services.json"), n.file("checks.log")
		for end := first; end < len(journal)-1; end += 7 {
			for _, rest := range []string{"", strings.Repeat("\x00", len(journal)-end-1) + "\n"} {
				n.crash()
				n.write("services.json", string(services))
				n.write("checks.log", string(journal[:end])+rest)
				n.start()
				n.has(web)
				n.must(n.register(`{"name":"db"}`))
				n.restartAfter(0)
				n.has(db + "; " + web)
			}
		}
		if damaged := atomicfile.Damaged(n.dir); damaged != nil {
			n.t.Errorf("%q count as damaged", damaged)
		}
	})
	onLargeNode(t, "a damaged line is kept, and costs no other", func(n *node) {
		n.must(errors.Join(n.register(`{"name":"db"}`), n.register(unchecked)))
		n.crash()
		damaged := "#" + string(n.file("checks.log"))
		n.write("checks.log", damaged)
		n.start()
		n.restartAfter(0)
		n.has(web)
		if kept := n.file("checks.log.damaged"); string(kept) != damaged {
			n.t.Errorf("kept %q", kept)
		}
	})
	onLargeNode(t, "a journal that cannot be read stops the start", func(n *node) {
		n.must(os.Mkdir(journalPath(n.cfg.Path), 0o700))
		if err := CheckFile(n.cfg.Path); err == nil || !strings.Contains(err.Error(), "checks.log") {
			n.t.Errorf("got %v", err)
		}
	})
	onLargeNode(t, "a failed write is not confirmed, and is repeated", func(n *node) {
		n.must(n.register(`{"name":"gone"}`))
		away := filepath.Join(filepath.Dir(n.dir), "away")
		n.must(os.Rename(n.dir, away))
		for i, err := range []error{n.register(unchecked), n.register(unchecked), n.Deregister("gone")} {
			if !errors.Is(err, atomicfile.ErrNotSaved) {
				n.t.Errorf("change %d: got %v", i, err)
			}
		}
		n.must(os.Rename(away, n.dir))
		time.Sleep(2 * time.Second)
		n.must(n.register(`{"name":"db"}`))
		n.restartAfter(0)
		n.has(db + "; " + web)
	})
	onLargeNode(t, "lines from before the last save", func(n *node) {
		n.must(n.register(`{"name":"db"}`))
		old := n.file("checks.log")
		n.must(n.Deregister("db"))
		time.Sleep(resultsInterval)
		n.crash()
		n.write("checks.log", string(old))
		n.start()
		n.has("")
	})
	onLargeNode(t, "a script in the journal is forbidden, too", func(n *node) {
		n.probe = func(string) service.Status { return service.Passing }
		n.restartAfter(0)
		time.Sleep(time.Second)
		n.must(n.register(`{"name":"web","check":{"args":["true"],"interval":"1m"}}`))
		n.crash()
		cfg := n.cfg
		cfg.ForbidScripts = true
		if c := New(cfg).running["service:web"]; !c.Forbidden {
			n.t.Errorf("got %+v", c)
		}
	})

	// These leave what a reader without the journal needs.
	for name, then := range map[string]func(*node){
		"a stop":        func(n *node) { n.Stop() },
		"a start":       func(n *node) { n.restartAfter(0) },
		"an order":      func(n *node) { n.must(n.Drain("other0", true)) },
		"half a minute": func(*node) { time.Sleep(resultsInterval) },
		"few services":  func(n *node) { n.must(errors.Join(n.Deregister("other0"), n.Deregister("other1"))) },
	} {
		onLargeNode(t, "the file is complete after "+name, func(n *node) {
			n.must(n.register(unchecked))
			then(n)
			if n.file("checks.log") != nil || !bytes.Contains(n.file("services.json"), []byte(`"web"`)) {
				n.t.Errorf("got %s and %s", n.file("services.json"), n.file("checks.log"))
			}
		})
	}
}

// After any changes of single services, the published instances and the indexes are those that follow from
// all settings, and a crash loses nothing.
func TestChangesOfSingleServices(t *testing.T) {
	for seed := range uint64(4) {
		onLargeNode(t, fmt.Sprint(seed), func(n *node) {
			rng := rand.New(rand.NewPCG(seed, 1))
			for step := range 120 {
				n.randomChange(rng)
				n.verifyDerivedState(step)
				if rng.IntN(8) == 0 {
					want := n.summary()
					n.restartAfter(0)
					n.has(want)
				}
				if n.t.Failed() {
					n.t.Fatalf("step %d", step)
				}
			}
		})
	}
}

// randomChange uses few IDs, so that checks move between services, and many changes are refused.
func (n *node) randomChange(rng *rand.Rand) {
	id := fmt.Sprint("s", rng.IntN(4))
	statuses := []service.Status{service.Passing, service.Warning, service.Critical}
	number := rng.IntN(5)
	checkID := fmt.Sprint("c", number)
	initial := statuses[number%3]
	separate := definition.Check{ID: checkID, Name: checkID, ServiceID: id, TTL: time.Hour, Status: initial}
	if rng.IntN(6) == 0 {
		separate.ServiceID = wholeNode
	}
	separate.Complete()

	var err error
	switch rng.IntN(10) {
	case 0, 1, 2:
		err = n.register(fmt.Sprintf(`{"id":%q,"name":"web","address":"host%d.invalid","port":%d,"check":{"id":%q,"ttl":"1h","status":%q}}`,
			id, rng.IntN(2), 80+rng.IntN(2), checkID, initial))
	case 3:
		err = n.Deregister(id)
	case 4:
		err = n.RegisterCheck(separate)
	case 5:
		err = n.DeregisterCheck(checkID)
	case 6, 7:
		err = n.UpdateCheck(checkID, statuses[rng.IntN(3)], "updated")
	case 8:
		err = n.Drain(id, rng.IntN(2) == 0)
	case 9:
		n.checks.Invalidate(checkID, "updated")
		time.Sleep(time.Second)
	}
	if errors.Is(err, atomicfile.ErrNotSaved) {
		n.t.Error(err)
	}
	time.Sleep(maxPause)
}

func (n *node) verifyDerivedState(step int) {
	synctest.Wait()
	var want []service.Instance
	hosts := map[string]bool{}
	for _, s := range n.Services() {
		want = append(want, s.Instance)
		if s.Address != "" {
			hosts[s.Address] = true
		}
	}

	n.lock.Lock()
	published := slices.DeleteFunc(slices.Clone(n.instances), func(i service.Instance) bool { return i.ID == "" })
	n.lock.Unlock()
	if !slices.EqualFunc(published, want, service.Instance.Equal) {
		n.t.Errorf("step %d: published %+v, want %+v", step, published, want)
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	defined := n.definedChecks()
	if fmt.Sprint(n.running) != fmt.Sprint(defined) || len(n.checks.Results()) != len(defined) {
		n.t.Errorf("step %d: %v run with %d results, want %v", step, n.running, len(n.checks.Results()), defined)
	}
	if len(n.hosts) != len(hosts) || len(n.processless) != len(want) || len(n.flaps) != len(want) {
		n.t.Errorf("step %d: got %v, %v and %v for %d services", step, n.hosts, n.processless, n.flaps, len(want))
	}
}

// A file can have a check apart from its service. It says nothing about other services.
func TestSeparateCheckAffectsOnlyItsService(t *testing.T) {
	t.Parallel()
	r := newRig(t, "")
	failing := definition.Check{ID: "extra", Name: "extra", ServiceID: "a", Status: service.Critical}
	r.configure(t, []definition.Service{web("a"), web("b")}, []definition.Check{failing})
	if a, b := r.Status("a"), r.Status("b"); a != service.Critical || b != service.Passing {
		t.Errorf("a is %s, and b is %s", a, b)
	}
}
