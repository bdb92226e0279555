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
	if err := s.allowSome(access.Change, access.Services, ""); err != nil {
		return api.ContainersReportResponse{}, err
	}
	if err := s.changeFormer(req); err != nil {
		return api.ContainersReportResponse{}, err
	}

	unlock := s.b.lockIDs()
	defer unlock()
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
		Former:     slices.DeleteFunc(s.b.cfg.Registry.Former(), func(f api.FormerInstance) bool { return hidden(f.Service) }),
	}
	if len(changed) == 0 {
		return resp, nil
	}
	return resp, s.logChange("containers-report", nil, changed...)
}

// changeFormer applies what a report says about former instances. It forgets only those of services that the
// caller may change.
func (s Session) changeFormer(req api.ContainersReportRequest) error {
	for _, f := range req.Remember {
		if err := s.allow(access.Change, access.Services, f.Service); err != nil {
			return err
		}
	}
	forget := func(f api.FormerInstance) bool {
		return (req.Off || slices.Contains(req.Forget, f.ID)) && access.Allow(s.caller, access.Change, access.Services, f.Service) == nil
	}
	return s.b.cfg.Registry.ChangeFormer(forget, req.Remember)
}
