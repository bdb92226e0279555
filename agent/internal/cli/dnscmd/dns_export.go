package dnscmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/dns/dnsbridge"
	"github.com/gossip/gossip/agent/internal/dns/mirror"
	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/dnsserver/masterfile"
	"github.com/gossip/gossip/dnsserver/zone"
)

func dnsExportCommand() *cli.Command {
	return &cli.Command{
		Name:     "dns export",
		Args:     "[options] [ZONE]",
		Synopsis: "Print the zone as a master file",
		Help: `Print the DNS zone as a master file for other DNS servers. To print a reverse zone, name it as
ZONE.

The members come from a running agent or from -members-file. The DNS settings come from the flags
and -config-file, not from the agent.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			zoneSettings := []string{
				"dns_zone", "dns_node_ttl", "dns_service_ttl", "dns_negative_ttl", "dns_services", "dns_reverse",
			}
			src := zoneFlags(c, fs, func(key string) bool { return slices.Contains(zoneSettings, key) })
			return func(ctx context.Context, args []string) error {
				if len(args) > 1 {
					return cli.Usagef("name one zone, or none")
				}

				z, err := src.build(ctx, c)
				if err != nil {
					return err
				}
				if len(args) == 1 {
					if z, err = pickZone(z, args[0]); err != nil {
						return err
					}
				}
				return masterfile.Write(c.Stdout, z)
			}
		},
	}
}

// build returns the zone of the present members.
func (s *zoneSource) build(ctx context.Context, c *cli.Env) (*zone.Zone, error) {
	cfg, agent, err := s.load(c)
	if err != nil {
		return nil, err
	}

	var list []api.Member
	if s.members != "" {
		list, err = mirror.Open(s.members).Read()
	} else {
		list, err = s.ask(ctx, c, agent)
	}
	if err != nil {
		return nil, err
	}

	m := mirror.New(mirror.Config{Local: cmp.Or(s.node, anyAlive(list))})
	m.Show(list)
	settings, err := dnsbridge.Settings(cfg, s.rpc.Env.Build().Version)
	if err != nil {
		return nil, err
	}
	return dnsbridge.Build(settings, m.Store())
}

// ask returns the members and external nodes of an agent. It fails if the agent has not joined its
// cluster. If s.node is empty, it becomes the name of the agent.
func (s *zoneSource) ask(ctx context.Context, c *cli.Env, agent client.Config) (list []api.Member, err error) {
	err = cli.WithAgent(ctx, agent, func(cl *client.Client) error {
		status, err := agentstatus.Read(ctx, cl)
		if err != nil {
			return cli.Failed("Error querying agent", err)
		}
		if !status.Synced {
			return errors.New("the agent has not joined its cluster yet, so it does not know the members")
		}
		if status.Isolated {
			c.Notef("the agent appears isolated from its cluster (%s), so members may be missing", status.Evidence)
		}
		s.node = cmp.Or(s.node, status.Name)

		// A token with a scope would get only a part of the zone.
		if err := cl.CheckServices(ctx, access.All); err != nil {
			return cli.Failed("Error retrieving members", err)
		}
		list, _, err = cl.Nodes(ctx)
		if err != nil {
			return cli.Failed("Error retrieving members", err)
		}
		return nil
	})
	return list, err
}

// anyAlive returns the first live member by name. The SOA record needs a server with addresses.
func anyAlive(list []api.Member) string {
	var names []string
	for _, m := range list {
		if m.Status == api.StatusAlive && !m.External {
			names = append(names, m.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return slices.Min(names)
}

func pickZone(z *zone.Zone, name string) (*zone.Zone, error) {
	name = strings.ToLower(strings.TrimSuffix(name, ".")) + "."
	var known []string
	for _, r := range z.All() {
		if r.Origin() == name {
			return r, nil
		}
		known = append(known, r.Origin())
	}
	return nil, fmt.Errorf("there is no zone %s, only: %s", name, strings.Join(known, " "))
}
