package cluster

import (
	"context"
	"fmt"
	"net"

	"github.com/gossip/gossip/agent/internal/cluster/contact"
	"github.com/gossip/gossip/agent/internal/cluster/mdns"
)

// discoveryInterface returns the network interface for mDNS. nil lets the system choose.
func (c *Cluster) discoveryInterface() (*net.Interface, error) {
	name := c.cfg.MDNS.Interface
	if name == "" {
		return c.place.Addrs.Interface, nil
	}
	ifi, err := net.InterfaceByName(name)
	if err != nil {
		return nil, fmt.Errorf("invalid network interface %s for mDNS: %w", name, err)
	}
	return ifi, nil
}

// startDiscovery starts mDNS discovery if it is configured.
func (c *Cluster) startDiscovery() error {
	if c.cfg.Discover == "" {
		return nil
	}
	ifi, err := c.discoveryInterface()
	if err != nil {
		return err
	}

	d, err := mdns.Start(mdns.Config{
		Cluster:     c.cfg.Discover,
		Node:        c.cfg.NodeName,
		Addr:        c.gossip.Addr(),
		Interface:   ifi,
		DisableIPv4: c.cfg.MDNS.DisableIPv4,
		DisableIPv6: c.cfg.MDNS.DisableIPv6,
		Join: func(ctx context.Context, addrs []string) {
			// Join logs errors. Members that were not reached are contacted again.
			_, _ = c.Join(ctx, addrs, c.cfg.ReplayOnJoin)
			c.replan(func(p *contact.Plan) { p.Keep(addrs) })
		},
		Log: c.logs.Logger("agent.mdns"),
	})
	if err != nil {
		return fmt.Errorf("error starting mDNS listener: %w", err)
	}

	c.life.OnStop("mDNS", func(context.Context) error { return d.Stop() })
	c.life.Go(func() { d.Run(c.life) })
	return nil
}
