package backend

import (
	"strings"
	"testing"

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

	got := problems.Find(problems.Facts{Own: examineWatchers(snap)})
	if len(got) != 1 || got[0].Code != codes.ContainersUnwatched || !strings.Contains(got[0].Text, " on web-3 has ") {
		t.Errorf("got %+v, want a warning about web-3 alone", got)
	}
}
