package mlprivate

import (
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/memberlist"
)

// ListedNode is an entry of memberlist's table of nodes. It is valid only during EachNode.
type ListedNode struct {
	*memberlist.Node
	State       memberlist.NodeStateType // hides Node.State, which memberlist never updates
	Incarnation uint32
}

// Live reports whether the node has neither failed nor left.
func (n ListedNode) Live() bool { return isLive(n.State) }

func isLive(s memberlist.NodeStateType) bool {
	return s == memberlist.StateAlive || s == memberlist.StateSuspect
}

// EachNode calls f for each node, live or not, with memberlist's lock held for reading.
func (l *List) EachNode(f func(ListedNode)) {
	l.nodeLock.RLock()
	defer l.nodeLock.RUnlock()
	l.walk(func(n ListedNode, _ reflect.Value) { f(n) })
}

// walk calls f with each node, and its field with the incarnation. The caller holds nodeLock.
func (l *List) walk(f func(n ListedNode, incarnation reflect.Value)) {
	fields := l.nodes.Type().Elem().Elem()
	public, _ := fields.FieldByName("Node")
	status, _ := fields.FieldByName("State")
	number, _ := fields.FieldByName("Incarnation")

	for i := range l.nodes.Len() {
		entry := l.nodes.Index(i).Elem()
		incarnation := entry.FieldByIndex(number.Index)
		n := ListedNode{
			Node:        (*memberlist.Node)(entry.FieldByIndex(public.Index).Addr().UnsafePointer()),
			State:       memberlist.NodeStateType(entry.FieldByIndex(status.Index).Int()),
			Incarnation: uint32(incarnation.Uint()),
		}
		f(n, incarnation)
	}
}

// Incarnation returns the incarnation number of a live member.
func (l *List) Incarnation(member string) (incarnation uint32, ok bool) {
	l.EachNode(func(n ListedNode) {
		if n.Name == member && n.Live() {
			incarnation = n.Incarnation
			ok = true
		}
	})
	return incarnation, ok
}

// Suspects returns the names of the suspected members, in any order. Its cost does not grow with the
// size of the cluster.
func (l *List) Suspects() (names []string) {
	l.nodeLock.RLock()
	defer l.nodeLock.RUnlock()
	for _, name := range l.nodeTimers.MapKeys() {
		names = append(names, name.String())
	}
	return names
}

// HasFailed reports whether memberlist lists a member as failed.
func (l *List) HasFailed(member string) bool {
	l.nodeLock.RLock()
	defer l.nodeLock.RUnlock()
	node := l.nodeMap.MapIndex(reflect.ValueOf(member))
	return node.IsValid() && memberlist.NodeStateType(node.Elem().FieldByName("State").Int()) == memberlist.StateDead
}

// IncarnationCache keeps the sum of the incarnation numbers until memberlist reports an alive
// message or a lost member. It does so with its lock held. A suspicion can also raise a number, but
// one of these two follows it.
type IncarnationCache struct {
	valid atomic.Bool

	mu     sync.Mutex
	others uint32        // the sum without this agent
	own    reflect.Value // read each time, because a refutation changes it without a report
}

// Invalidate discards the sum. Call it from NotifyAlive and NotifyLeave.
func (c *IncarnationCache) Invalidate() { c.valid.Store(false) }

// Sum returns the sum of the incarnation numbers of all live members.
func (c *IncarnationCache) Sum(l *List) uint32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	l.nodeLock.RLock()
	defer l.nodeLock.RUnlock()

	if wasValid := c.valid.Swap(true); !wasValid {
		c.others = 0
		c.own = reflect.ValueOf(uint32(0)) // stays 0 if this agent has left
		l.walk(func(n ListedNode, incarnation reflect.Value) {
			if !n.Live() {
				return
			}
			if n.Name == l.config.Name {
				c.own = incarnation
			} else {
				c.others += n.Incarnation
			}
		})
	}
	return c.others + uint32(c.own.Uint())
}
