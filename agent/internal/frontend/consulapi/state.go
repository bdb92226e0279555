package consulapi

import (
	"slices"
	"strings"
	"sync"

	"github.com/gossip/gossip/agent/service"
)

// This file answers /v1/health/state/STATUS, which monitors and Fabio watch. Any instance of the
// cluster can be in that answer. So each status has its own index, nodes and instances know the
// statuses of their checks, and a check is encoded only once.

// checkStatuses are the statuses that a check can have.
var checkStatuses = [...]service.Status{service.Passing, service.Warning, service.Critical}

// A statusSet has a bit for each of checkStatuses.
type statusSet uint8

const anyStatus = statusSet(1<<len(checkStatuses) - 1)

// setOf returns the set with one status, or the empty one if no check can have that status.
func setOf(status service.Status) statusSet {
	if n := slices.Index(checkStatuses[:], status); n >= 0 {
		return 1 << n
	}
	return 0
}

func statusesOf(checks []checkShape) (set statusSet) {
	for _, c := range checks {
		set |= setOf(c.Status)
	}
	return set
}

func (s statusSet) overlaps(other statusSet) bool { return s&other != 0 }

// noteStatuses sets the statuses of a node that is being built.
func (n *node) noteStatuses() {
	n.statuses = statusesOf(n.ownChecks())
	for _, i := range n.instances {
		n.statuses |= i.statuses
	}
}

// markStatuses records that checks with these statuses were added, changed or removed.
func (c *catalog) markStatuses(changed statusSet, index uint64) {
	for n, status := range checkStatuses {
		if changed.overlaps(setOf(status)) {
			c.statusIndexes[n] = index
		}
	}
}

// lastStatusChange returns the index of the last change of a check with one of the statuses.
func (c *catalog) lastStatusChange(wanted statusSet) (index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if wanted == anyStatus {
		return c.index // it also follows external nodes without checks
	}
	for n, status := range checkStatuses {
		if wanted.overlaps(setOf(status)) {
			index = max(index, c.statusIndexes[n])
		}
	}
	return index
}

// encodedCheck is a check with its JSON.
type encodedCheck struct {
	node   string
	status statusSet
	text   []byte
}

// checkCache has the checks of a host or of an instance, from the first request that lists one of them.
type checkCache struct {
	once    sync.Once
	encoded []encodedCheck
}

func (c *checkCache) get(checks func() []checkShape) []encodedCheck {
	c.once.Do(func() {
		for _, shape := range checks() {
			c.encoded = append(c.encoded, encodedCheck{shape.Node, setOf(shape.Status), encodeText(shape)})
		}
	})
	return c.encoded
}

// checkList is the body of /v1/health/state/STATUS.
type checkList []*encodedCheck

func (l checkList) texts(yield func([]byte) bool) {
	for _, c := range l {
		if !yield(c.text) {
			return
		}
	}
}

// healthState lists the checks of all nodes that have the status in the path; "any" lists all.
func (s *Server) healthState(q *query) (answer, error) {
	wanted := setOf(service.Status(q.arg))
	if q.arg == "any" {
		wanted = anyStatus
	}
	if wanted == 0 {
		text := "Invalid state " + strings.ToValidUTF8(q.arg, "?") + ": use any, passing, warning or critical"
		return answer{}, badRequest(text)
	}

	index, err := s.awaitCatalog(q, "", func() uint64 { return s.catalog.lastStatusChange(wanted) })
	if err != nil {
		return answer{}, err
	}

	var list checkList
	for _, n := range s.catalog.nodesWhere(func(n *node) bool { return n.statuses.overlaps(wanted) }) {
		if !q.matchesNodeMeta(n.host) {
			continue
		}
		list = q.appendChecks(list, wanted, &n.checkCache, n.ownChecks)
		for _, i := range n.instances {
			if i.statuses.overlaps(wanted) {
				list = q.appendChecks(list, wanted, &i.checkCache, i.checks)
			}
		}
	}
	return answer{body: list, index: index}, nil
}

// appendChecks adds those checks of a host or an instance that have a wanted status, and that ?filter
// selects. checks builds the content of the cache.
func (q *query) appendChecks(list checkList, wanted statusSet, cache *checkCache, checks func() []checkShape) checkList {
	var shapes []checkShape
	if q.filter != nil {
		shapes = checks()
	}

	encoded := cache.get(checks)
	for n := range encoded {
		if encoded[n].status.overlaps(wanted) && (q.filter == nil || q.selects(shapes[n])) {
			list = append(list, &encoded[n])
		}
	}
	return list
}
