package promises

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/x/invitation"
)

// Invited hosts get their files from the code of gossip init and gossip join, as with -no-start.

func (m *machine) configDir() string { return m.settings.DataDir + ".conf" }

func (m *machine) setupOptions() setup.Options {
	return setup.Options{ConfigDir: m.configDir(), DataDir: m.settings.DataDir, NoStart: true}
}

// wipe rebuilds a host.
func (w *world) wipe(m *machine) {
	w.ok(os.RemoveAll(m.settings.DataDir))
	w.ok(os.RemoveAll(m.configDir()))
	m.founding = founding{}
}

// initHost runs gossip init, and keeps the invitation that it prints.
func (w *world) initHost(m *machine, id identity) {
	opts := m.setupOptions()
	opts.Bind = m.addr.String()
	result, err := setup.Init(w.t.Context(), id.clusterName(), opts)
	w.ok(err)
	w.readSetup(m, result)
	m.founding = founding{founded: yes}
	w.invitations[id] = result.Invitation
}

// joinHost runs gossip join.
func (w *world) joinHost(m *machine, inv invitation.Invitation, move bool) {
	opts := m.setupOptions()
	opts.Move = move
	result, err := setup.Run(w.t.Context(), inv, opts)
	w.ok(err)
	w.readSetup(m, result)
}

func (w *world) readSetup(m *machine, result setup.Result) {
	m.inviters = result.Invitation.Seeds
	w.ok(config.Load(&m.settings, m.configDir()))
	m.settings.AdminGroup, m.settings.DefaultLevel = "", "operate" // sockets in memory have no user
}

// invite runs gossip invite on a member. If none can, the operator takes the last invitation.
func (w *world) invite(cluster int) invitation.Invitation {
	id := w.identities[cluster]
	for _, h := range w.model.runningIn(cluster) {
		if p := w.machines[h.index].process; p != nil {
			resp, err := p.rpc.Invite(w.t.Context(), api.InviteRequest{})
			if err != nil && w.model.twoClusters() { // the other one may have the address of its seed
				continue
			}
			w.ok(err)
			w.invitations[id] = must(invitation.Parse(resp.Invitation))
			break
		}
	}
	return w.invitations[id]
}

// enrol prepares a host for a start. The first one founds its cluster. A new or rebuilt host joins.
func (w *world) enrol(m *machine, wiped bool) {
	id := w.identities[m.cluster]
	if _, ok := w.invitations[id]; !ok {
		w.initHost(m, id)
	} else if wiped || m.starts == 0 {
		w.joinHost(m, w.invite(m.cluster), false)
	}
}

// markSeeds gives the model the hosts that have the addresses of each agent's seeds.
func (w *world) markSeeds() {
	for _, o := range w.machines {
		for _, h := range w.machines {
			o.links[h.index].seed = slices.Contains(o.seeds, h.addr.String())
		}
	}
}

// refound runs gossip cluster found, if all hosts with the entries may be lost. A careful operator first
// waits until the agents have met, and does not use -force.
func (w *world) refound(m *machine, s step) {
	founded := func(h *member) bool { return h.cluster == m.cluster && h.founded == yes }
	if !w.model.invited || m.process == nil || w.model.anyHost(founded) {
		return
	}
	w.wait(w.model.rejoin)
	if !w.model.anyHost(founded) && w.model.complete(m.member) {
		if err := w.callFound(m); err != nil {
			w.report(violation{"founding: refused without a reason", fmt.Sprint(s, ": ", err)})
		}
	}
}

func (w *world) callFound(m *machine) error {
	m.founded = max(m.founded, maybe)
	return w.call(func(ctx context.Context) error {
		_, err := m.process.rpc.ClusterFound(ctx, api.ClusterFoundRequest{})
		return err
	})
}

// observeFounding requires that a waiting agent is ready soon after it can reach a ready seed.
func (w *world) observeFounding(m *machine) {
	serves := func(h *machine) bool {
		return m.links[h.index].seed && h.cluster == m.cluster && h.process != nil && h.process.last.trusted
	}
	disturbed := func(h *member) bool { return !h.running || !passed(latest(h.unsure, h.slow)) }
	if m.wasReady || m.founded == yes {
		return
	}
	if len(w.model.fault.hosts) > 0 || w.model.anyHost(disturbed) || !slices.ContainsFunc(w.machines[:], serves) {
		m.overdue = after(spreadBound)
	} else if passed(latest(m.overdue, m.settled)) {
		w.report(violation{"founding: waits beside a ready seed", hostName(m.index) + " is not ready"})
	}
}
