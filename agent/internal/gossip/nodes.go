package gossip

import (
	"reflect"
	"sync"

	"github.com/hashicorp/memberlist"
)

// withNodes calls f with memberlist's map of nodes, and with its lock held for reading.
//
// memberlist exports neither, so they are found by reflection. If another version of memberlist has
// other fields, f is not called, and the tests of the callers fail.
func (g *Gossip) withNodes(f func(nodes reflect.Value)) {
	list := reflect.ValueOf(g.list).Elem()
	lock, nodes := list.FieldByName("nodeLock"), list.FieldByName("nodeMap")
	if !lock.IsValid() || lock.Type() != reflect.TypeFor[sync.RWMutex]() || nodes.Kind() != reflect.Map {
		return
	}
	mu := (*sync.RWMutex)(lock.Addr().UnsafePointer())
	mu.RLock()
	defer mu.RUnlock()
	f(nodes)
}

// Incarnation returns the incarnation number of a member, which grows with each refutation.
func (g *Gossip) Incarnation(name string) (incarnation uint32, ok bool) {
	g.withNodes(func(nodes reflect.Value) {
		if node := reflect.Indirect(nodes.MapIndex(reflect.ValueOf(name))); node.Kind() == reflect.Struct {
			if n := node.FieldByName("Incarnation"); n.Kind() == reflect.Uint32 {
				incarnation, ok = uint32(n.Uint()), true
			}
		}
	})
	return incarnation, ok
}

// versionWatch notices members that may have changed from Serf to a gossip agent, or back. If the
// restart is quick and the tags stay the same, memberlist stores the new version without an event.
type versionWatch struct {
	memberlist.AliveDelegate
	g *Gossip
}

// NotifyAlive is called before memberlist decides whether the message is outdated. So it only asks
// for a call of reportVersions.
func (w versionWatch) NotifyAlive(n *memberlist.Node) error {
	if p, ok := w.g.peerList.find(n.Name); ok && p.extended != runsGossip(n) {
		select {
		case w.g.versions <- struct{}{}:
		default:
		}
	}
	return w.AliveDelegate.NotifyAlive(n)
}

// reportVersions reports the members for which memberlist has stored another version.
func (g *Gossip) reportVersions() {
	nodes := g.list.Members()
	g.withNodes(func(reflect.Value) {
		for _, n := range nodes {
			if p, ok := g.peerList.find(n.Name); ok && p.extended != runsGossip(n) {
				(*delegate)(g).NotifyUpdate(n)
			}
		}
	})
}

func runsGossip(n *memberlist.Node) bool { return n.DMax >= delegateMax }
