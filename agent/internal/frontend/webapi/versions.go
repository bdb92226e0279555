package webapi

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
)

// A feed asks all members for their versions again after versionsPeriod, because a quick restart
// with another version does not change the view. In large clusters it waits versionsPace per member.
const (
	versionsPeriod = 15 * time.Second
	versionsPace   = 20 * time.Millisecond
)

// versions are the versions of members by name, as one feed knows them. The zero value has none.
type versions struct {
	changed chan struct{} // capacity one

	mu    sync.Mutex
	known map[string]string // replaced, never modified
}

func (v *versions) load() map[string]string {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.known
}

func (v *versions) store(known map[string]string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if maps.Equal(v.known, known) {
		return
	}
	v.known = known
	select {
	case v.changed <- struct{}{}:
	default: // a signal is already pending
	}
}

// askVersions returns the versions of the named members, or of all without names.
func askVersions(ctx context.Context, backend Backend, names []string) map[string]string {
	resp, _ := backend.Versions(ctx, api.VersionsRequest{Nodes: names}) // it needs the same level as the view
	return resp.Versions
}

// follow keeps the versions up to date until ctx ends. It asks all members at the start, and then
// periodically. A member that joins or returns is asked at once.
func (v *versions) follow(ctx context.Context, members *view.Store, backend Backend) {
	last := members.Roster().Members
	askAll := time.NewTimer(0)
	defer askAll.Stop()

	for {
		snap, newer := members.WatchRoster()
		joined := joinedOrRestarted(last, snap.Members)
		last = snap.Members

		// Ask the members that have joined. Forget their old versions even if they do not answer.
		if len(joined) > 0 {
			known := map[string]string{}
			maps.Copy(known, v.load())
			for _, name := range joined {
				delete(known, name)
			}
			maps.Copy(known, askVersions(ctx, backend, joined))
			v.store(known)
		}

		select {
		case <-askAll.C:
			v.store(askVersions(ctx, backend, nil))
			askAll.Reset(max(versionsPeriod, time.Duration(len(last))*versionsPace))
		case <-newer: // look for members that have joined
		case <-ctx.Done():
			return
		}
	}
}

// joinedOrRestarted compares two lists of members, and returns the names of the live members whose
// version may be new.
func joinedOrRestarted(old, next []*view.Member) (names []string) {
	for was, m := range view.Changes(old, next) {
		if m == nil || m.Status != view.StatusAlive {
			continue
		}
		becameAlive := was == nil || was.Status != view.StatusAlive
		// DelegateMax is the highest protocol version of a member. If that changes, the member has
		// restarted with another program, such as Serf.
		if becameAlive || was.DelegateMax != m.DelegateMax {
			names = append(names, m.Name)
		}
	}
	return names
}
