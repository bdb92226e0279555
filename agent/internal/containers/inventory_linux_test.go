package containers

import (
	"net/netip"
	"os"
	"testing"

	"github.com/gossip/gossip/agent/internal/containers/desired"
	"github.com/gossip/gossip/agent/internal/system/proctree"
)

// An inspection follows its list. Without events, the container can change before the inspection, and
// change back before the next list. Both lists are then equal.
func TestListRepairsAnInspectionOfABriefState(t *testing.T) {
	process, err := proctree.Identify(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name                    string
		listed                  summary
		process, status, health string // of the inspection
		again                   bool
	}{
		{"stopped for a moment", summary{State: "running", Status: "Up 2 seconds"}, "", "exited", "", true},
		{"ended before Docker knew", summary{State: "running", Status: "Up 2 seconds"}, "", "running", "", true},
		{"paused for a moment", summary{State: "running", Status: "Up 2 seconds"}, process, "paused", "", true},
		{"sick for a moment", summary{State: "running", Status: "Up 2 hours (healthy)"}, process, "running", "unhealthy", true},
		{"healthy for a moment", summary{State: "running", Status: "Up 2 hours (unhealthy)"}, process, "running", "healthy", true},

		{"running", summary{State: "running", Status: "Up 2 seconds"}, process, "running", "", false},
		{"healthy", summary{State: "running", Status: "Up 2 hours (healthy)"}, process, "running", "healthy", false},
		{"starting", summary{State: "running", Status: "Up 1 second (health: starting)"}, process, "running", "starting", false},
		{"paused", summary{State: "paused", Status: "Up 2 hours (Paused)"}, process, "paused", "", false},
		{"exited", summary{State: "exited", Status: "Exited (1) 2 hours ago"}, "", "exited", "", false},
	} {
		tt.listed.ID = "a"
		tt.listed.Labels = map[string]string{"SERVICE_NAME": "shop"}
		list := []entry{tt.listed.entry()}
		v := newInventory()
		v.noteList(list)

		delete(v.outdated, "a")
		c := &desired.Container{ID: "a", Process: tt.process}
		c.State.Status = tt.status
		c.State.Health.Status = tt.health
		v.noteInspection("a", c, nil, netip.IPv6Loopback(), desired.Host{})

		v.noteList(list)
		if v.outdated["a"] != tt.again {
			t.Errorf("%s: inspected again: %t", tt.name, v.outdated["a"])
		}
	}
}
