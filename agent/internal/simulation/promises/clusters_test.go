package promises

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/config"
)

// identity has the settings that keep a cluster apart from others.
type identity struct {
	name string
	key  config.Secret
}

// identify gives a cluster a new name or key, while none of its agents runs.
func (w *world) identify(s step) {
	cluster := s.number("cluster")
	if len(w.model.runningIn(cluster)) > 0 {
		return
	}
	w.renamed++
	if s.has("name") {
		w.identities[cluster].name = fmt.Sprint("cluster-", w.renamed)
	}
	if s.has("key") {
		w.identities[cluster].key = config.Secret(base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%16d", w.renamed)))
	}
	for _, h := range w.model.members {
		if h.cluster == cluster {
			h.left = cmp.Or(h.left, h.changed)
		}
	}
}

// guarded reports whether the two clusters have always rejected each other.
func (w *world) guarded() bool { return w.identities[1] != identity{} }

// move starts a host with its data in the other cluster. The step waits until both clusters are
// steady.
func (w *world) move(m *machine, s step) {
	target := 1 - m.cluster
	if m.process == nil || !w.model.connected() || len(w.model.runningIn(m.cluster)) < 2 || !w.model.established(target) {
		return
	}
	w.wait(time.Until(w.model.settled()))
	// Without a leave, name or key, the host must reach its new seeds at once.
	late := s.number("paused") == m.index && (s.has("stop") || s.has("kill")) && w.identities[0] == w.identities[1]
	if paused := s.option("paused"); paused != "" && !late {
		w.pause(w.machines[s.number("paused")], step{words: []string{"for=15s"}})
	}
	end := step{verb: "leave"}
	for _, verb := range []string{"stop", "kill"} {
		// Without entries, only a leave, a name or a key keeps the host from connecting the clusters.
		if s.has(verb) && (m.hasEntries() || w.identities[0] != w.identities[1]) {
			end.verb = verb
		}
	}
	if end.verb != "leave" || s.option("paused") != "" && s.number("paused") == m.index { // no member hears that leave
		w.model.abandoned[m.cluster]++
		if !m.hasEntries() { // it cannot notice the move, and misses its old members
			w.model.abandoned[target] += len(w.model.runningIn(m.cluster)) - 1
		}
	}
	w.stop(m, end)
	w.model.moved(m.member, target)
	w.start(m, step{})
}

// merge joins the two clusters as an operator does.
func (w *world) merge(step) {
	first, second := w.model.runningIn(0), w.model.runningIn(1)
	if len(first) == 0 || len(second) == 0 || w.identities[0] != w.identities[1] || !w.model.connected() {
		return
	}
	if w.wait(time.Until(w.model.settled())); !w.model.healthy() {
		return
	}
	w.model.merged()
	w.ok(w.call(func(ctx context.Context) error {
		_, err := w.machines[second[0].index].process.rpc.Join(ctx, []string{w.machines[first[0].index].addr.String()}, false)
		return err
	}))
	w.wait(spreadBound) // a host that stops earlier may not know that its cluster has grown
}

// age lets days pass. While agents run, only their wall clocks can advance that fast.
func (w *world) age(s step) {
	w.model.aged = true
	if len(w.model.runningIn(0))+len(w.model.runningIn(1)) == 0 {
		time.Sleep(s.duration("for"))
		return
	}
	const jumps = 10
	for range jumps {
		w.jumped.Add(int64(s.duration("for") / jumps))
		w.wait(3 * time.Second)
	}
}

func (m *model) runningIn(cluster int) []*member {
	return slices.DeleteFunc(slices.Clone(m.members[:]), func(h *member) bool { return !h.running || h.cluster != cluster })
}

// deserted reports whether h had other members, and all of them have left.
func (m *model) deserted(h *member) bool {
	left := 0
	for _, o := range m.members {
		if o == h || o.starts == 0 || o.cluster != h.cluster {
			continue
		}
		if o.left.IsZero() {
			return false
		}
		left++
	}
	return left > 0
}

func (m *model) twoClusters() bool {
	return slices.ContainsFunc(m.members[:], func(h *member) bool { return h.cluster != 0 })
}

// established reports whether all hosts of a cluster run, and it has entries. A cluster without any
// cannot be distinguished from the former cluster of a host after a loss of all data.
func (m *model) established(cluster int) bool {
	written := false
	for _, h := range m.members {
		if h.cluster != cluster || h.starts == 0 {
			continue
		}
		if !h.running {
			return false
		}
		written = written || h.hasEntries()
	}
	return written
}

func (m *model) moved(h *member, cluster int) {
	h.cluster, h.left, h.unsure = cluster, time.Time{}, latest(h.unsure, after(m.failureBound()))
	for _, o := range m.members {
		o.links[h.index].horizon = time.Time{}
	}
	h.moving = true
	m.setAside(h)
	m.firstJoin(h)
	m.relink()
}

// contest applies a start in a cluster. A host that has moved there must wait if all others have just started.
// Hosts that have restarted can be ready before their probation ends.
func (m *model) contest(cluster int) {
	hosts := m.runningIn(cluster)
	if slices.ContainsFunc(hosts, func(h *member) bool { return h.wasReady && passed(h.changed.Add(contestBound)) }) ||
		!slices.ContainsFunc(hosts, func(h *member) bool { return !h.moving && (!h.wasReady || h.starts > 1) }) {
		return
	}
	for _, h := range hosts {
		if h.moving {
			h.unsure = latest(h.unsure, after(contestBound))
		}
	}
}

func (m *model) merged() {
	for _, h := range m.members {
		h.cluster = 0
	}
	for _, w := range slices.Concat(m.writes[:]...) {
		w.cluster = 0
	}
	for _, e := range m.events { // the two clusters had no common order
		e.cluster, e.past, e.owed = 0, [maxHosts]bool{}, [maxHosts]bool{}
	}
	m.calm = after(rejoinBound)
	m.relink()
}

// checkMembers finds members of the other cluster.
func (m *model) checkMembers(o *member, view client.View) []violation {
	v := verdict{model: m, o: o}
	for _, listed := range view.Members {
		for _, h := range m.members {
			if h.cluster != o.cluster && listed.Status == "alive" && listed.Name == hostName(h.index) &&
				(h.starts == 1 && o.starts == 1 || passed(latest(h.unsure, o.unsure))) {
				v.add("clusters: member of another cluster", "lists %s as alive", listed.Name)
			}
		}
	}
	return v.found
}
