package gossip_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/internal/wire"
)

// New tags reach each live member at once, although most members have just stopped.
func TestTagsReachEachMember(t *testing.T) {
	t.Parallel()
	encrypt := func(cfg *gossip.Config) { cfg.Keyring, _ = gossip.NewKeyring(make([]byte, 16)) }
	for name, change := range map[string]func(*gossip.Config){
		"plain":        nil,
		"name and key": func(cfg *gossip.Config) { encrypt(cfg); cfg.Cluster = "blue" },
		"plaintext":    func(cfg *gossip.Config) { encrypt(cfg); cfg.SendPlaintext, cfg.AcceptPlaintext = true, true },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const size, live = 12, 4
				c := &cluster{t: t, done: make(chan struct{}), change: change, net: simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond})}
				defer c.stop()
				for i := range size {
					c.start(i, "lan")
				}
				c.converge()
				for _, nd := range c.nodes[live:] {
					_ = nd.gossip.Stop()
				}
				for _, version := range []string{"1", "2", "3", "4", "5"} {
					meta, _ := wire.EncodeTags(map[string]string{"v": version}, 5)
					if err := c.nodes[0].gossip.UpdateMeta(meta, time.Second); err != nil {
						t.Fatal(err)
					}
					time.Sleep(5 * time.Millisecond)
					for i, nd := range c.nodes[:live] {
						if m, _ := nd.view.Load().Member("n000"); m.Tags["v"] != version {
							t.Errorf("member %d has the tags %v, want v=%s", i, m.Tags, version)
						}
					}
				}
			})
		})
	}
}
