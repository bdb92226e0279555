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

// targets returns instances with a port, as targets for Prometheus. An instance needs every tag of the
// request, and any one of its services. The list includes the instances of failed members, so that
// Prometheus notices that their metrics are missing.
func (s *session) targets(r *http.Request) (any, error) {
	names := r.URL.Query()["service"]
	tags := r.URL.Query()["tag"]
	if conditions := slices.Concat(names, tags); len(conditions) == 0 || slices.Contains(conditions, "") {
		return nil, errors.New("name a service or a tag: ?service=NAME or ?tag=TAG")
	}
	if err := s.backend.SeeServices(names...); err != nil {
		return nil, err
	}
	if err := s.backend.SeeAnyService(); err != nil {
		return nil, err
	}

	snap := s.view.Load()
	if c := snap.Confidence; !c.Synced { // after an error, Prometheus keeps its previous targets
		return nil, errors.New(c.Distrust())
	}

	groups := []targetGroup{}
	for _, m := range snap.Nodes() {
		if m.Status == view.StatusLeft || m.Status == view.StatusNone {
			continue
		}
		services, _ := m.Instances() // the DNS server logs tags that cannot be read
		for _, i := range services {
			selects := func(name string) bool { return service.Query{Name: name}.Selects(i.Name) }
			named := len(names) == 0 || slices.ContainsFunc(names, selects)
			tagged := service.Selector{Tags: tags}.Matches(service.Node{}, i)
			if !named || !tagged || i.Port == 0 {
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
