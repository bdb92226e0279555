package doctor

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/atomicfile"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/system/selfcheck"
	"github.com/gossip/gossip/agent/x/suggest"
)

const checkData = "data"

// Host describes the problems of the host on which this agent runs.
type Host struct {
	LostAddress   netip.Addr // bound or announced, and no longer on an interface
	Folder        string     // of this agent in data_dir
	UnusedFolders []string   // of other node names
	NoDefaultDir  error      // why the default data_dir cannot be created, if none is set
	Damaged       []string   // names of files in Folder that were set aside
	Crashed       time.Time  // when the agent crashed or hung within the last day; else zero

	SlowSave      time.Duration // duration of a recent save of the services; 0 if the disk is fast
	SkippedChecks int           // health checks that the agent cannot start
	Neighbours    Neighbours
}

// examine returns the findings about the host: exhausted resources, a slow disk, a recent crash
// of the agent, damaged files whose content is lost, and a nearly full ARP table.
func (h Host) examine() (found []api.Finding) {
	if h.SkippedChecks > 0 {
		found = append(found, api.Finding{
			Check: "checks",
			Level: api.LevelFault,
			Code:  codes.ChecksSkipped,
			Text: fmt.Sprintf("the agent lacks descriptors, processes or memory for %d of its health checks, "+
				"which keep their last status", h.SkippedChecks),
			Remedy: "look into the log for the reason; " +
				"raise the agent's limit (LimitNOFILE, TasksMax, MemoryMax), or end what uses it up",
		})
	}

	if h.NoDefaultDir != nil {
		found = append(found, api.Finding{
			Check:  checkData,
			Level:  api.LevelWarn,
			Code:   codes.DataUnsaved,
			Text:   "this agent saves nothing, and forgets its cluster, services and entries at a restart: " + h.NoDefaultDir.Error(),
			Remedy: `set data_dir to a directory that the agent can write to, or to "" if it should save nothing`,
		})
	}

	if h.SlowSave > 0 {
		found = append(found, api.Finding{
			Check:  "disk",
			Level:  api.LevelWarn,
			Code:   codes.DiskSlow,
			Text:   fmt.Sprintf("the disk is slow: saving the services has taken %v", h.SlowSave.Round(time.Second)),
			Remedy: "reduce the load on the disk of data_dir, or move data_dir to a faster one",
		})
	}

	if !h.Crashed.IsZero() {
		found = append(found, api.Finding{
			Check: "crash",
			Level: api.LevelWarn,
			Code:  codes.AgentCrashed,
			Text:  "the agent crashed or hung at " + h.Crashed.Format("2006-01-02 15:04 MST"),
			Remedy: "run `" + suggest.Command("gossip doctor -report FILE") +
				"` for a bug report; then delete " +
				filepath.Join(h.Folder, selfcheck.StacksFile),
		})
	}

	for _, name := range h.Damaged {
		if lost, ok := irreplaceable[name]; ok {
			found = append(found, api.Finding{
				Check:  checkData,
				Level:  api.LevelFault,
				Code:   codes.FileDamaged,
				Text:   name + " was damaged, so " + lost.text,
				Remedy: lost.remedy + "; then delete " + filepath.Join(h.Folder, name+atomicfile.DamagedSuffix),
			})
		}
	}

	return append(found, h.Neighbours.examine()...)
}

// irreplaceable has the files whose content the agent can neither measure nor fetch again.
var irreplaceable = map[string]struct{ text, remedy string }{
	"services.json": {
		"the services and checks that were registered at run time are lost",
		"register them again, and check maintenance and drains with `" +
			suggest.Command("gossip service ls") + "`",
	},
	"checks.log": {
		"registrations or deregistrations from the last 30 s before the agent was killed may be lost",
		"check the services with `" + suggest.Command("gossip service ls") + "`",
	},
	"queued-events.json": {"the events that waited for handlers at the last stop have not run", "send them again"},
	"tag-changes.json": {"the tags that were changed at run time are lost", "set them again with `" +
		suggest.Command("gossip tags") + "`"},
}

func (h Host) lostAddress() api.Finding {
	return api.Finding{
		Check:  "address",
		Level:  api.LevelFault,
		Code:   codes.AddressLost,
		Text:   "this host no longer has the address " + h.LostAddress.String(),
		Remedy: "restore the address, or restart the agent; if bind or advertise names the address, change that first",
	}
}

// unusedFolders reports data of other node names in data_dir. It is only a warning, because another
// agent of this host may just be stopped.
func (h Host) unusedFolders() api.Finding {
	return api.Finding{
		Check: checkData,
		Level: api.LevelWarn,
		Code:  codes.DataUnused,
		Text: "no agent uses the data in " + phrase.Some(h.UnusedFolders) +
			"; if this agent had that node name, it lacks the entries, services, maintenance and tags from that time",
		Remedy: fmt.Sprintf("to use that data, stop the agent and rename the directory to %s; "+
			"delete the directory if no agent needs it", h.Folder),
	}
}
