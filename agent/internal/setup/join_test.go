package setup

import (
	"encoding/base64"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/x/invitation"
)

func TestSeedsAreAsked(t *testing.T) {
	t.Parallel()
	a := nodetest.Start(t, "seed", func(cfg *agent.Config) {
		cfg.Datacenter = "eu"
		cfg.Cluster, cfg.EncryptKey = "prod", agent.Secret(base64.StdEncoding.EncodeToString(key(1)))
	})
	plain := nodetest.Start(t, "plain", func(cfg *agent.Config) { cfg.Cluster = "prod" })
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { _ = silent.Close() })
	const self, closed = "127.0.0.1:17946", "127.0.0.1:1"
	with := func(cluster string, key []byte, seeds ...string) invitation.Invitation {
		return invitation.Invitation{Cluster: cluster, Key: key, Seeds: seeds}
	}
	for _, tt := range []struct {
		inv           invitation.Invitation
		node, fault   string
		timeout       time.Duration
		alone, noWait bool
		site          string
	}{
		{inv: prod(silent.Addr().String(), closed, self, a.GossipAddr()), site: "eu"},
		{inv: prod(a.GossipAddr()), noWait: true, site: "eu"},
		{inv: prod(closed), noWait: true},
		{inv: with("prod", key(2), a.GossipAddr()), noWait: true},
		{inv: prod(self), alone: true},
		{inv: prod("exec=exit 1", self)},
		{inv: with("prod", key(2), closed, a.GossipAddr()), fault: "The key has been replaced"},
		{inv: with("prod", key(2), plain.GossipAddr()), fault: "does not have the key"},
		{inv: with("stage", key(1), a.GossipAddr()), fault: `belongs to cluster "prod", this one to cluster "stage"`},
		{inv: prod(closed, self), timeout: seedPause, fault: "no seed answers (127.0.0.1:1: the connection is refused"},
		{inv: prod(silent.Addr().String()), timeout: seedPause, fault: "no answer"},
		{inv: prod(a.GossipAddr()), node: "seed", timeout: time.Second, fault: "-node"},
	} {
		t.Run(tt.fault, func(t *testing.T) {
			t.Parallel()
			opts := Options{Timeout: time.Minute, NoWait: tt.noWait, Note: func(string) {}}
			if tt.timeout > 0 {
				opts.Timeout = tt.timeout
			}
			h := host{node: tt.node, bind: netip.MustParseAddrPort(self)}
			found, err := h.survey(t.Context(), decision{invitation: tt.inv, seeds: tt.inv.Seeds}, opts)
			if (err == nil) != (tt.fault == "") || err != nil && !strings.Contains(err.Error(), tt.fault) || found.onlySelf != tt.alone || found.site != tt.site {
				t.Errorf("got %+v, %v", found, err)
			}
			if members := a.View().Load().Members; len(members) != 1 {
				t.Errorf("the seed lists %d members", len(members))
			}
		})
	}
}
