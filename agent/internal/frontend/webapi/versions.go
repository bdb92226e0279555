package webapi

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
)

// A stream asks all members for their versions again after versionsPeriod, because a quick restart
// with another release does not change the view. In large clusters it waits versionsPace per member.
const (
	versionsPeriod = 15 * time.Second
	versionsPace   = 20 * time.Millisecond
)

// versions are the versions of members by name, as one stream knows them. The zero value has none.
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
	default:
	}
}

// askVersions returns the versions of the named members, or of all without names.
func (s *session) askVersions(ctx context.Context, names []string) map[string]string {
	resp, _ := s.backend.Versions(ctx, api.VersionsRequest{Nodes: names}) // it needs the same level as the view
	return resp.Versions
}

// followVersions keeps s.versions up to date. It asks members that join or return at once.
func (s *session) followVersions(ctx context.Context, _ func(message) bool) {
	last := s.view.Load().Members
	all := time.NewTimer(0)
	defer all.Stop()
	for {
		snap, newer := s.view.Watch()
		var joined []string
		for was, m := range view.Changes(last, snap.Members) {
			if m != nil && m.Status == view.StatusAlive && (was == nil || was.Status != m.Status || was.DelegateMax != m.DelegateMax) {
				joined = append(joined, m.Name)
			}
		}
		last = snap.Members
		if len(joined) > 0 {
			known := map[string]string{}
			maps.Copy(known, s.versions.load())
			for _, name := range joined {
				delete(known, name)
			}
			maps.Copy(known, s.askVersions(ctx, joined))
			s.versions.store(known)
		}
		select {
		case <-all.C:
			s.versions.store(s.askVersions(ctx, nil))
			all.Reset(max(versionsPeriod, time.Duration(len(last))*versionsPace))
		case <-newer:
		case <-ctx.Done():
			return
		}
	}
}
