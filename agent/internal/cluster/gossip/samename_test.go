package gossip

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
)

// Serf starts a vote for each conflict that memberlist reports.
func TestPingOfSameNameReportsNoConflict(t *testing.T) {
	t.Parallel()
	keyring, err := NewKeyring([]byte("0123456789abcdef"))
	if err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*Config){
		"plain":        func(*Config) {},
		"name and key": func(c *Config) { c.Cluster, c.Keyring = "prod", keyring },
		"checksum":     func(c *Config) { c.Name = "10.0.0.1" }, // added for such a name
		"key not yet in use": func(c *Config) {
			c.Keyring, c.SendPlaintext, c.AcceptPlaintext = keyring, true, true
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				network := simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond})
				start := func(addr string) (*Gossip, *recorder) {
					at := netip.MustParseAddrPort(addr)
					endpoint, err := network.Listen(at)
					if err != nil {
						t.Fatal(err)
					}
					return startNode(t, "web", func(c *Config) {
						c.Transport = endpoint
						change(c)
					})
				}
				first, firstInbox := start("10.0.0.1:7946")
				second, secondInbox := start("10.0.0.2:7946")
				if !second.Ping(first.cfg.Name, first.Addr()) {
					t.Error("the ping got no answer")
				}
				synctest.Wait()
				for _, in := range slices.Concat(firstInbox.inputs, secondInbox.inputs) {
					if c, ok := in.(state.NameConflict); ok {
						t.Errorf("%v has announced itself to %v", c.Other.Addr, c.Existing.Addr)
					}
				}
			})
		})
	}
}
