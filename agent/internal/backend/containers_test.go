package backend

import (
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

func TestStatusNamesSilentWatchers(t *testing.T) {
	t.Parallel()
	watched := []service.Instance{{Name: "shop"}}
	unwatched := []service.Instance{{Name: "shop", Detail: &service.Detail{Unwatched: true}}}
	snap := &view.Snapshot{Members: []*view.Member{
		{Name: "web-1", Status: view.StatusAlive, Registered: watched},
		{Name: "web-2", Status: view.StatusFailed, Registered: unwatched},
		{Name: "web-3", Status: view.StatusAlive, Registered: unwatched},
	}}

	got := problems.Find(problems.Facts{Own: examineWatchers(snap, "web-1", nil)})
	if len(got) != 1 || got[0].Code != codes.ContainersUnwatched || !strings.Contains(got[0].Text, " on web-3 has ") {
		t.Errorf("got %+v, want a warning about web-3 alone", got)
	}
}

func TestOwnWatcherWithoutInstances(t *testing.T) {
	t.Parallel()
	snap := &view.Snapshot{Members: []*view.Member{{Name: "web-1", Status: view.StatusAlive}}}
	longAgo := time.Now().Add(-time.Hour)
	for name, tt := range map[string]struct {
		own  *watcherReport
		want string
	}{
		"no watcher":            {nil, ""},
		"it works":              {&watcherReport{at: time.Now()}, ""},
		"it fails":              {&watcherReport{"no Docker", time.Now()}, codes.ContainersFailing},
		"it is silent":          {&watcherReport{at: longAgo}, codes.ContainersUnwatched},
		"it failed, then ended": {&watcherReport{"no Docker", longAgo}, codes.ContainersUnwatched},
	} {
		var got string
		for _, p := range problems.Find(problems.Facts{Own: examineWatchers(snap, "web-1", tt.own)}) {
			got += p.Code
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestOnlyTheAgentOfTheUnitExpectsAWatcher(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		group         string
		enabled, want bool
	}{
		{"0::/system.slice/gossip.service\n", true, true},
		{"0::/system.slice/gossip.service\n", false, false},
		{"0::/system.slice/my-gossip.service\n", true, false},
		{"0::/user.slice/session-1.scope\n", true, false},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(tt.group)}}
		if tt.enabled {
			root["etc/systemd/system/multi-user.target.wants/gossip-containers.service"] = &fstest.MapFile{Mode: fs.ModeSymlink}
		}
		if got := watcherIsEnabled(root); got != tt.want {
			t.Errorf("%+v: got %t", tt, got)
		}
	}
}
