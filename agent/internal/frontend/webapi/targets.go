package webapi

import (
	"errors"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// targetGroup is an instance in the format of Prometheus's HTTP discovery
// (https://prometheus.io/docs/prometheus/latest/http_sd/).
type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// targets returns the instances of the named services that have a port, as targets for Prometheus. It
// includes those of failed members, so that Prometheus notices that their metrics are missing.
func (s *session) targets(r *http.Request) (any, error) {
	names := r.URL.Query()["service"]
	if len(names) == 0 || slices.Contains(names, "") {
		return nil, errors.New("name a service: ?service=NAME")
	}
	if err := s.backend.SeeServices(names...); err != nil {
		return nil, err
	}
	snap := s.view.Load()
	if c := snap.Confidence; !c.Synced { // after an error, Prometheus keeps its previous targets
		return nil, errors.New(c.Distrust())
	}

	var wanted []service.Query
	for _, name := range names {
		wanted = append(wanted, snap.Query(name))
	}

	groups := []targetGroup{}
	for _, m := range snap.Nodes() {
		if m.Status == view.StatusLeft || m.Status == view.StatusNone {
			continue
		}
		services, _ := m.Instances() // the DNS server logs tags that cannot be read
		for _, i := range services {
			selected := slices.ContainsFunc(wanted, func(q service.Query) bool { return q.Selects(i.Name) })
			if !selected || i.Port == 0 {
				continue
			}

			host := i.Address
			if host == "" {
				host = m.Addr.Unmap().String()
			}

			labels := map[string]string{
				"__meta_gossip_node":       m.Name,
				"__meta_gossip_service":    i.Name,
				"__meta_gossip_service_id": i.ID,
				"__meta_gossip_tags":       "," + strings.Join(i.Tags, ",") + ",",
			}
			for key, value := range m.Tags {
				labels["__meta_gossip_member_"+labelName(key)] = value
			}
			for key, value := range i.Meta {
				labels["__meta_gossip_meta_"+labelName(key)] = value
			}
			target := net.JoinHostPort(host, strconv.Itoa(int(i.Port)))
			groups = append(groups, targetGroup{Targets: []string{target}, Labels: labels})
		}
	}
	return groups, nil
}

// labelName replaces characters that the names of labels cannot have.
func labelName(key string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z', '0' <= r && r <= '9':
			return r
		}
		return '_'
	}, key)
}
