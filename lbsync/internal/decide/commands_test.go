package decide_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/decide"
)

// command changes a view as an operator's command for its member m does.
type command func(v *decide.View, m *api.Member)

func drainInstance(_ *decide.View, m *api.Member)  { m.Registered[0].Drain = true }
func removeInstance(_ *decide.View, m *api.Member) { m.Registered = nil }
func failMember(_ *decide.View, m *api.Member)     { m.Status = api.StatusFailed }
func leaveCluster(_ *decide.View, m *api.Member)   { m.Status = api.StatusLeft }

func setStatus(status service.Status) command {
	return func(_ *decide.View, m *api.Member) {
		i := &m.Registered[0]
		i.Status = status
		i.KeepCritical = false
		i.TimedOut = false
	}
}

func drainServer(v *decide.View, m *api.Member) {
	v.Overrides = map[string]decide.Overrides{"web": {Drain: map[string]bool{m.Name: true}}}
}

func holdService(v *decide.View, _ *api.Member) {
	v.Overrides = map[string]decide.Overrides{"web": {Hold: "on hold"}}
}

// mix is a service with the instances a, b and c, in the letters of databases, and perhaps the backup d.
type mix struct {
	states string
	backup bool
	tcp    bool
}

func allMixes() (list []mix) {
	const letters = "pct"
	for n := range 3 * 3 * 3 {
		states := string([]byte{letters[n/9], letters[n/3%3], letters[n%3]})
		for _, backup := range []bool{false, true} {
			list = append(list, mix{states: states, backup: backup}, mix{states: states, backup: backup, tcp: true})
		}
	}
	return list
}

func (m mix) view() decide.View {
	list := databases(m.states)
	for n := range list {
		list[n].Tags = nil
	}
	if m.backup {
		list = append(list, members("d")...)
		list[3].Tags["svc:web"] = "80,p=1"
	}
	return decide.View{Members: list, Measured: true}
}

// replaced reports whether a server is a backup or last resort, and a better one serves.
func (m mix) replaced(server string, serving []string) bool {
	states := m.states + "b"
	better := map[byte]string{'b': "p", 't': "pb"}[states[server[0]-'a']]
	return slices.ContainsFunc(serving, func(other string) bool {
		return strings.ContainsRune(better, rune(states[other[0]-'a']))
	})
}

// run returns the servers with traffic at first, after each command, and after all have been undone.
func (m mix) run(named int, commands []command) (history [][]string) {
	cfg := web(graceful)
	cfg[0].TCP = m.tcp
	cfg[0].Guard.ObeyDrains = true
	d := decide.New(cfg, nil)

	now := start
	settle := func(view decide.View) {
		for range 3 {
			now = now.Add(20 * time.Second)
			d.Step(now, view, true)
		}

		byBackup := map[bool][]string{}
		for _, srv := range d.Status("web").Service.Ready() {
			byBackup[srv.Backup] = append(byBackup[srv.Backup], srv.Name)
		}
		onlyBackups := len(byBackup[false]) == 0
		history = append(history, byBackup[onlyBackups])
	}

	view := m.view()
	settle(view)
	for _, apply := range commands {
		view.Members = copyOf(view.Members)
		apply(&view, &view.Members[named])
		settle(view)
	}
	settle(m.view())
	return history
}

// A command takes traffic only from the instance that it names, or from a backup or last resort that a
// better instance replaces. TestCommandsInAllMixes tests the same for what whole agents publish.
func TestCommandsSpareOtherServers(t *testing.T) {
	t.Parallel()
	for name, commands := range map[string][]command{
		"drain":               {drainInstance},
		"maintenance":         {setStatus(service.Maintenance)},
		"update":              {drainInstance, setStatus(service.Critical)},
		"rm":                  {removeInstance},
		"leave":               {leaveCluster},
		"reboot":              {drainInstance, setStatus(service.Critical), failMember},
		"force-leave":         {failMember, leaveCluster},
		"gossip-lbsync drain": {drainServer},
		"gossip-lbsync hold":  {holdService},
	} {
		for _, m := range allMixes() {
			for n, named := range []string{"a", "b", "c"} {
				history := m.run(n, commands)
				for step, after := range history[1:] {
					for _, server := range history[step] {
						if server != named && !slices.Contains(after, server) && !m.replaced(server, after) {
							t.Errorf("%s of %s in %+v takes the traffic from %s: %v", name, named, m, server, history)
						}
					}
				}
				if !slices.Equal(history[0], history[len(history)-1]) {
					t.Errorf("%s of %s in %+v is not undone: %v", name, named, m, history)
				}
			}
		}
	}
}
