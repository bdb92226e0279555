package backend

import (
	"context"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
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

	if req.Off {
		s.b.watcherReport.Store(nil)
	} else if req.Failure != nil {
		s.b.watcherReport.Store(&watcherReport{failure: *req.Failure, at: time.Now()})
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
