package service_test

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/situation"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

func TestZoneMinimum(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]uint16{
		"1": 1, "65535": 65535, "0": 0, "65536": 0, "-1": 0, "+1": 0, "": 0, " 2": 0, "1.5": 0, "true": 0,
	} {
		i := service.Instance{Meta: map[string]string{service.MetaPreferZone: text}}
		_, err := service.ParseZoneMinimum(text)
		if got := i.ZoneMinimum(); got != want || (err == nil) != (want > 0) {
			t.Errorf("%q: got %d and %v, want %d", text, got, err, want)
		}
	}
}

func TestZonesInSituations(t *testing.T) {
	t.Parallel()
	for _, s := range situation.All() {
		selector := service.Selector{Name: situation.Service, Tags: strings.Fields(s.Tag)}
		count := service.CountZone(service.Select(api.Candidates(s.Members, selector)), s.Zone())
		if count.Suffices() != s.PrefersZone {
			t.Errorf("%s: got %+v", s.Name, count)
		}
	}
}
