package registry

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/system/atomicfile"
	"github.com/gossip/gossip/agent/service"
)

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

// A damaged file neither ends an order of an operator, nor makes one of a Hold.
func TestOrdersSurviveDamage(t *testing.T) {
	t.Parallel()
	for name, order := range map[string]func(*node){
		"maintenance":         func(n *node) { n.must(n.Maintenance("web", true, "disk")) },
		"maintenance of node": func(n *node) { n.must(n.Maintenance("", true, "disk")) },
		"drain":               func(n *node) { n.must(n.Drain("web", true)) },
		"drain of node":       func(n *node) { n.must(n.Drain("", true)) },
		"hold":                func(n *node) { n.Hold("handlers") },
		"shutdown":            func(n *node) { n.DrainUntilExit([]string{"web"}) },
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
