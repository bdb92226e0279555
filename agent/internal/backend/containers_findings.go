package backend

import (
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

// watcherSilence is how long the watcher may send no report until 'gossip status' warns.
const watcherSilence = time.Minute

// watcherReport is the last regular report of the watcher on this host.
type watcherReport struct {
	failure string // what it could not do, or ""
	at      time.Time
}

// examineContainers reports the problems of the watchers of containers, and of their labels.
func (b *Backend) examineContainers(snap *view.Snapshot) []api.Finding {
	// A watcher that cannot connect, as with a wrong token, never reports. Only its unit shows that it should.
	own := b.watcherReport.Load()
	if own == nil && watcherIsEnabled(os.DirFS("/")) {
		own = &watcherReport{at: b.started}
	}
	return append(examineWatchers(snap, b.cfg.Self, own), examineKeptRules(snap)...)
}

// watcherIsEnabled reports whether this process is gossip.service, and 'gossip containers on' has enabled its
// watcher. Other agents on the host have none.
func watcherIsEnabled(root fs.FS) bool {
	if _, err := fs.Lstat(root, "etc/systemd/system/multi-user.target.wants/gossip-containers.service"); err != nil {
		return false
	}
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")
	return strings.Contains(string(groups), "/gossip.service\n")
}

// examineWatchers reports the failure of the watcher on this host, and the live members whose watchers are
// silent. Of other members, only instances show that. own is nil if this host has no watcher.
func examineWatchers(snap *view.Snapshot, self string, own *watcherReport) (findings []api.Finding) {
	ownIsSilent := own != nil && time.Since(own.at) > watcherSilence
	if own != nil && own.failure != "" && !ownIsSilent {
		findings = append(findings, containersWarning(codes.ContainersFailing,
			fmt.Sprintf("the watcher of containers keeps trying, but %.300s", own.failure),
			"see `"+suggest.Command("gossip containers ls")+"`"))
	}

	var silent []string
	unwatched := func(i service.Instance) bool { return i.Detail != nil && i.Detail.Unwatched }
	for _, m := range snap.Members {
		if (m.Name == self && ownIsSilent) || (m.Status == view.StatusAlive && slices.ContainsFunc(m.Registered, unwatched)) {
			silent = append(silent, m.Name)
		}
	}
	if len(silent) > 0 {
		findings = append(findings, containersWarning(codes.ContainersUnwatched,
			"the watcher of containers on "+phrase.Some(silent)+
				" has been silent for over a minute, so new and restarted containers get no traffic",
			"start Docker there, and run `"+suggest.Command("gossip containers on")+"`, or `off` if the host needs no watcher"))
	}
	return findings
}

// examineKeptRules reports the instances of live members whose labels would have another result on a new
// host. It names the remedy for the first of them.
func examineKeptRules(snap *view.Snapshot) []api.Finding {
	var places []string
	var remedy string
	for _, m := range snap.Members {
		if m.Status != view.StatusAlive {
			continue
		}
		for _, i := range m.Registered {
			steps := keptRulesOf(i).Remedy(i.ID, i.Name)
			if steps == "" {
				continue
			}
			places = append(places, i.ID+" on "+m.Name)
			if remedy == "" {
				remedy = "for " + i.ID + ", " + steps + "; `" + suggest.Command("gossip containers ls") + "` has the steps for each container"
			}
		}
	}
	if len(places) == 0 {
		return nil
	}

	text := "the label rules of gossip 0.11.0 still apply to " + phrase.Some(places) +
		"; on a new host, such a container gets another name or is refused"
	return []api.Finding{containersWarning(codes.ContainersOldLabels, text, remedy)}
}

func keptRulesOf(i service.Instance) definition.KeptRules {
	for c := range i.EachCheck {
		if kept, found := definition.ParseKeptRules(c.Notes); found {
			return kept
		}
	}
	return definition.KeptRules{}
}

func containersWarning(code, text, remedy string) api.Finding {
	return api.Finding{Check: "services", Level: api.LevelWarn, Code: code, Text: text, Remedy: remedy}
}
