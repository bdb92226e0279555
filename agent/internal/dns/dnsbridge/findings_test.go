package dnsbridge

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/dnsserver/update"
)

func TestExamineCopies(t *testing.T) {
	t.Parallel()
	for want, stats := range map[string]update.Stats{
		"":                            {Names: 5, Pending: 2, Held: 2, Failures: 9},
		"warn dns-update-failing":     {Blocked: true, Rejected: 3},
		"warn dns-update-rejected":    {Rejected: 8, Error: "REFUSED"},
		"warn dns-update-foreign":     {Foreign: 1},
		"warn dns-update-no-transfer": {NoTransfer: true},
	} {
		var got []string
		for _, f := range examineCopies(config.Replication{}, stats, nil) {
			got = append(got, string(f.Level), f.Code)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%+v: got %q, want %q", stats, got, want)
		}
	}
}
