package localuser

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
)

// Namespace is the user namespace of a process, such as that of a rootless container. A namespace maps
// only some users of the host. The kernel reports all others with one ID, the overflow UID.
type Namespace struct {
	// OuterID is the user ID of the process, as the host sees it.
	OuterID int64

	hidesRoot  bool
	overflowID int
}

// MayBeOuterRoot reports whether a user ID may be the root of the host, whom the namespace hides.
func (ns Namespace) MayBeOuterRoot(uid int) bool { return ns.hidesRoot && uid == ns.overflowID }

// OwnNamespace returns the namespace of this process. Without /proc, it hides no user.
func OwnNamespace() Namespace { return ownNamespace() }

var ownNamespace = sync.OnceValue(func() Namespace {
	uidMap, err := os.ReadFile("/proc/self/uid_map")
	if err != nil {
		return Namespace{}
	}

	overflowID := 65534 // the kernel's default
	text, _ := os.ReadFile("/proc/sys/kernel/overflowuid")
	if id, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
		overflowID = id
	}
	return parseNamespace(string(uidMap), int64(os.Geteuid()), overflowID)
})

// parseNamespace reads the uid_map of a process with the user ID own. See user_namespaces(7).
func parseNamespace(uidMap string, own int64, overflowID int) Namespace {
	ns := Namespace{OuterID: own, hidesRoot: true, overflowID: overflowID}
	for line := range strings.Lines(uidMap) {
		var inner, outer, count int64
		if _, err := fmt.Sscan(line, &inner, &outer, &count); err != nil {
			continue
		}
		if outer == 0 {
			ns.hidesRoot = false
		}
		if inner <= own && own < inner+count {
			ns.OuterID = outer + own - inner
		}
	}
	return ns
}
