package backend

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

// ContainersReport sets the states of containers. Only a report with a new status is logged.
func (s Session) ContainersReport(_ context.Context, req api.ContainersReportRequest) (api.ContainersReportResponse, error) {
	unlock := s.b.lockIDs()
	defer unlock()
	if err := s.allowSome(access.Change, access.Services, ""); err != nil {
		return api.ContainersReportResponse{}, err
	}
	for _, state := range req.States {
		if err := s.allowID(access.Change, state.ID); err != nil {
			return api.ContainersReportResponse{}, err
		}
	}

	if req.Failure != nil {
		s.b.watcherFailure.Store(&watcherFailure{text: *req.Failure, reported: time.Now()})
	}
	changed, unknown := s.b.cfg.Registry.ReportContainers(req.States)
	hidden := func(name string) bool { return !s.seesService(name) }
	resp := api.ContainersReportResponse{
		Unknown:    unknown,
		Configured: slices.DeleteFunc(s.b.cfg.Registry.ConfiguredNames(), hidden),
		Others:     slices.DeleteFunc(s.b.cfg.Registry.OtherEndpoints(), func(e api.ServiceEndpoint) bool { return hidden(e.Service) }),
	}
	if len(changed) == 0 {
		return resp, nil
	}
	return resp, s.logChange("containers-report", nil, changed...)
}

// watcherFailure is what the watcher on this host could not do at its last report.
type watcherFailure struct {
	text     string
	reported time.Time
}

// examineOwnWatcher reports the failure of the watcher on this host, unless that has become silent.
func (b *Backend) examineOwnWatcher() []api.Finding {
	f := b.watcherFailure.Load()
	if f == nil || f.text == "" || time.Since(f.reported) > time.Minute {
		return nil
	}
	return []api.Finding{{
		Check:  "services",
		Level:  api.LevelWarn,
		Code:   codes.ContainersFailing,
		Text:   fmt.Sprintf("the watcher of containers keeps trying, but %.300s", f.text),
		Remedy: "see `" + suggest.Command("gossip containers ls") + "`",
	}}
}

// examineWatchers reports the live members whose containers have had no report for a minute.
func examineWatchers(snap *view.Snapshot) []api.Finding {
	var hosts []string
	unwatched := func(i service.Instance) bool { return i.Detail != nil && i.Detail.Unwatched }
	for _, m := range snap.Members {
		if m.Status == view.StatusAlive && slices.ContainsFunc(m.Registered, unwatched) {
			hosts = append(hosts, m.Name)
		}
	}
	if len(hosts) == 0 {
		return nil
	}

	return []api.Finding{{
		Check: "services",
		Level: api.LevelWarn,
		Code:  codes.ContainersUnwatched,
		Text: "the watcher of containers on " + phrase.Some(hosts) +
			" has been silent for over a minute, so new and restarted containers get no traffic",
		Remedy: "start Docker there, and run `" + suggest.Command("gossip containers on") + "`",
	}}
}
