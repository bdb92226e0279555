package statuscmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
)

// requestsReport is a serviceReport with what the load balancers count.
type requestsReport struct {
	serviceReport
	Requests *api.RequestsResponse `json:"requests,omitempty"` // nil without a load balancer, and with Serf
}

// explainRequests is explainService with the requests. It must be the last use of cl, because a
// Serf agent closes the connection.
func explainRequests(ctx context.Context, cl *client.Client, name string) (r requestsReport, err error) {
	r.serviceReport, err = explainService(ctx, cl, name)
	if err != nil && !errors.Is(err, cli.ErrSilent) {
		return r, err
	}

	// Also a service without instances can own a route, whose clients then get errors.
	resp, requestsErr := cl.Requests(ctx, api.RequestsRequest{Service: name})
	r.Warnings = append(r.Warnings, balancerWarnings(resp)...)
	if len(r.Instances) == 0 || errors.Is(requestsErr, client.ErrUnsupported) {
		return r, err
	}
	if resp.Balanced {
		r.Requests = &resp
	}
	return r, requestsErr
}

// balancerWarnings returns the problems of the load balancers. If they name a service that none of
// them uses, as after a refused route, it says which clients still get its instances.
func balancerWarnings(resp api.RequestsResponse) []string {
	if resp.Balanced || len(resp.Problems) == 0 {
		return resp.Problems
	}
	return append(resp.Problems, "no load balancer sends requests to this service; "+
		"it gets traffic only from clients that look it up, as by DNS")
}

// text returns the report of the service, followed by the rate and the failures of each instance.
func (r requestsReport) text(st output.Style) string {
	text := r.serviceReport.text(st)
	if r.Requests == nil {
		return text
	}

	if len(r.Requests.Routes) > 0 {
		text += "\nRoutes: " + output.Clean(strings.Join(r.Requests.Routes, ", ")) + "\n"
	}

	counted := map[[2]string][]string{} // the cells of each instance, by its member and ID
	for _, i := range r.Requests.Instances {
		failed := "-"
		if i.PerSecond > 0 {
			failed = fmt.Sprintf("%.1f%% failed", 100*i.FailedShare)
		}
		counted[[2]string{i.Node, i.ID}] = []string{fmt.Sprintf("%.1f requests/s", i.PerSecond), failed}
	}
	if len(counted) == 0 && r.Requests.Uncounted != "" {
		return text + "\nRequests are not counted: " + output.Clean(r.Requests.Uncounted) + ".\n"
	}

	var rows [][]string
	for _, s := range r.Instances {
		cells := counted[[2]string{s.Node, s.ID}]
		if cells == nil {
			cells = []string{"not counted", "-"}
		}
		rows = append(rows, append([]string{s.HostText(), output.Clean(s.ID)}, cells...))
	}
	text += "\nRequests of the last 15 seconds:\n\n" + st.Table(rows, "MEMBER", "ID", "RATE", "5XX OR NO ANSWER") + "\n"
	if r.Requests.Uncounted != "" {
		text += "\nSome requests are not counted: " + output.Clean(r.Requests.Uncounted) + ".\n"
	}
	return text
}
