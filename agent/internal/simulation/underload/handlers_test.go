// Package underload tests many agents in real time. No other package runs beside it.
package underload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// serverList returns the handlers of a Serf user who keeps HAProxy's servers in a file, and a function that reads
// the names of the servers. The scripts must not run at the same time.
func serverList(t *testing.T) (handlers []string, read func() []string) {
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(file, []byte("backend web\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	handlers = []string{
		`member-join=while read -r name ip role tags; do
				port=$(echo "$tags" | sed 's/.*port=\([0-9]*\).*/\1/')
				[ "$role" != web ] || echo "server $name $ip:$port check" >> ` + file + `
			done`,
		`member-leave,member-failed=while read -r name rest; do sed -i.old "/^server $name /d" ` + file + `; done`,
	}
	return handlers, func() []string {
		b, err := os.ReadFile(file)
		if err != nil && !os.IsNotExist(err) { // sed is just replacing it
			t.Fatal(err)
		}
		var names []string
		for line := range strings.Lines(string(b)) {
			if words := strings.Fields(line); words[0] == "server" {
				names = append(names, words[1])
			}
		}
		slices.Sort(names)
		return names
	}
}

// TestServerListOfSerfScripts: 100 members are replaced, killed or restarted, many at the same time. Scripts that
// were written for Serf keep the correct list of servers, with an agent of either kind.
func TestServerListOfSerfScripts(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs many processes")
	}
	if runtime.GOOS == "windows" {
		t.Skip("the handlers are shell commands")
	}
	const places, changes = 17, 6
	serfHandlers, serfList := serverList(t)
	var args []string
	for _, h := range serfHandlers {
		args = append(args, "-event-handler="+strings.TrimPrefix(h, "parallel,"))
	}
	seed := harness.StartSerf(t, "stock", loopback.Addr(t), args...).Bind
	handlers, list := serverList(t)
	lb := nodetest.Start(t, "ours", func(cfg *agent.Config) {
		cfg.StartJoin, cfg.EventHandlers = []string{seed}, handlers
	})

	start := func(name, bind string) *node.Agent {
		a := nodetest.Start(t, name, func(cfg *agent.Config) {
			cfg.RetryJoin, cfg.RetryInterval = []string{lb.GossipAddr()}, time.Second
			cfg.Tags = map[string]string{"role": "web", "port": "8080"}
			if bind != "" {
				cfg.Bind = bind
			}
		})
		nodetest.WaitFor(t, a, "other members", func(members []api.Member) bool { return len(members) > 1 })
		return a
	}
	want := make([]string, places)
	var all sync.WaitGroup
	for place := range places {
		all.Go(func() {
			random := rand.New(rand.NewPCG(1, uint64(place)))
			want[place] = fmt.Sprintf("web-%02d-0", place)
			a := start(want[place], "")
			for change := range changes {
				switch random.IntN(3) {
				case 0:
					if err := a.Leave(context.Background()); err != nil {
						t.Error(err)
					}
					nodetest.Stop(t, a)
				case 1:
					nodetest.Stop(t, a)
				case 2: // restart
					nodetest.Stop(t, a)
					a = start(want[place], a.GossipAddr())
					continue
				}
				want[place] = fmt.Sprintf("web-%02d-%d", place, change+1)
				a = start(want[place], "")
			}
		})
	}
	all.Wait()
	for kind, list := range map[string]func() []string{"gossip": list, "Serf": serfList} {
		agenttest.Poll(t, "the correct list of servers of "+kind, func() bool { return slices.Equal(list(), want) },
			func() string { return fmt.Sprintf("got %q, want %q", list(), want) })
	}
}
