package reconcile_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/record"
)

// TestBadReload: the checks accept a configuration that HAProxy cannot load. The old file and the
// old worker stay in use, and the reload is repeated.
func TestBadReload(t *testing.T) {
	t.Parallel()
	b := lbtest.HAProxy(t)
	one, two := lbtest.Web(t, "a"), lbtest.Web(t, "b")
	src := newSource()
	// The check uses a different main file than the master process.
	lbtest.Write(t, b.Dir, "good.cfg", readFile(t, b.Main))
	cfg := startLoop(t, src, b.Dir, head+strings.ReplaceAll(haproxyTarget, `"haproxy.cfg"`, `"good.cfg"`))
	src.members(member("a", one.Listener.Addr().String(), "alive"))
	lbtest.Eventually(t, func() error { return loaded(t, cfg, 1) })
	before := readFile(t, b.Dest)

	good := readFile(t, b.Main)
	lbtest.Write(t, b.Dir, "haproxy.cfg", good+"nonsense\n")
	src.members(member("a", one.Listener.Addr().String(), "alive"), member("b", two.Listener.Addr().String(), "alive"))
	store := record.Peek(cfg.StateDir)
	lbtest.Eventually(t, func() error { // what is loaded is in doubt, and the old file is back
		if rec, err := store.Target("haproxy/edge"); err != nil || rec.Loaded != "" {
			return errors.Join(fmt.Errorf("recorded is %+v", rec), err)
		}
		if got := readFile(t, b.Dest); got != before {
			return fmt.Errorf("the file is now\n%s", got)
		}
		return nil
	})
	if got, err := b.Get(); err != nil || got != "a" {
		t.Errorf("got %q, %v", got, err)
	}
	lbtest.Write(t, b.Dir, "haproxy.cfg", good)
	lbtest.Write(t, b.Dir, "good.cfg", good+"\n") // which is noticed
	lbtest.Eventually(t, func() error { return loaded(t, cfg, 2) })
}

// TestManyChangesFewReloads: a hundred changes within a short time cause at most two reloads of
// nginx, plus one for each min_interval. At the end, the loaded file is correct.
func TestManyChangesFewReloads(t *testing.T) {
	t.Parallel()
	const interval = 3 * time.Second
	b := lbtest.Nginx(t)
	a, bb := lbtest.Web(t, "a").Listener.Addr().String(), lbtest.Web(t, "b").Listener.Addr().String()
	src := newSource()
	cfg := startLoop(t, src, b.Dir, head+strings.Replace(nginxTarget, `min_interval = "100ms"`, `min_interval = "3s"`, 1))
	reloads := func() int { return strings.Count(b.Output(), "reconfiguring") }
	src.members(member("a", a, "alive"))
	lbtest.Eventually(t, func() error { return loaded(t, cfg, 1) })
	before, began := reloads(), time.Now()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for i := range 100 {
		<-tick.C
		if i%2 == 0 {
			src.members(member("a", a, "alive"), member("b", bb, "alive"))
		} else {
			src.members(member("a", a, "alive"), member("b", bb, "left"))
		}
	}
	src.members(member("a", a, "alive"), member("b", bb, "alive"))
	lbtest.Eventually(t, func() error { return loaded(t, cfg, 2) })
	if n, most := reloads()-before, 2+int(time.Since(began)/interval); n > most {
		t.Errorf("%d reloads, want at most %d", n, most)
	}
}
