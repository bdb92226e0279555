package statuscmd

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/setup"
)

// The zone is lo, because each host has a link of that name. No server answers.
func TestStatusFailsIfTheResolverAsksInVain(t *testing.T) {
	own, other := loopback.Addr(t), loopback.Addr(t)
	unit := func(addr string) setup.Forwarder {
		return setup.Forwarder{Link: "lo", Zone: "lo", Addr: netip.MustParseAddrPort(addr)}
	}
	for title, tt := range map[string]struct {
		addr, zone string // of the agent
		unit       setup.Forwarder
		asks       string
		remedy     string
	}{
		"it asks the agent":      {own, "lo.", unit(own), own, ""},
		"it is not set up":       {own, "lo.", setup.Forwarder{}, "", ""},
		"the port has moved":     {own, "lo.", unit(other), other, "sudo gossip dns follow"},
		"the operator's unit":    {own, "lo.", setup.Forwarder{}, other, "resolvectl dns lo " + own},
		"the operator's drop-in": {own, "lo.", unit(own), other, "resolvectl dns lo " + own},
		"the zone has changed":   {own, "new.", unit(own), own, "-dns"},
		"DNS is off":             {"", "", unit(own), own, "dns_addr"},
	} {
		dir := t.TempDir()
		t.Setenv("PATH", dir)
		if err := os.WriteFile(filepath.Join(dir, "resolvectl"), []byte("#!/bin/sh\necho 'Link 1 (lo): "+tt.asks+"'\n"), 0o700); err != nil {
			t.Fatal(err)
		}

		var facts statusFacts
		facts.agent.DNS.Addr, facts.agent.DNS.Zone = tt.addr, tt.zone
		found := examineLink(t.Context(), facts.agent, tt.unit)
		facts.doctor.value.Local = found
		report := facts.report()
		fails := report.Level == api.LevelFault && report.exitError(nil) != nil
		if fails != (tt.remedy != "") || (fails && !strings.Contains(found[0].Remedy, tt.remedy)) {
			t.Errorf("%s: the level is %s, with %+v", title, report.Level, found)
		}
	}
}
