package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/view"
)

func sitesAcceptCommand() *command {
	return &command{
		name:     "sites accept",
		args:     "[options] site",
		synopsis: "Let a rebuilt site replace its last copy",
		help: `A gateway refuses an agent that does not know the members in the last copy of its site. If the
site was rebuilt or has moved to another cluster, run this command on one gateway. The services of that
cluster then replace the copy, and the other gateways follow.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 || args[0] == "" {
					return usagef("name one site")
				}
				name := strings.ToLower(args[0])
				return r.run(ctx, "Error accepting the site", func(cl *client.Client) (any, string, error) {
					text := "Accepted the new cluster of " + clean(name) + "; 'gossip sites' shows when its copy is complete\n"
					err := cl.SiteAccept(ctx, name)
					return map[string]string{"site": name}, text, err
				})
			}
		},
	}
}

const wanRemedy = "set advertise_addr_wan or tagged_addresses.wan there"

// addressProblems returns the lines of 'gossip sites' about what the copy of a site lacks.
func addressProblems(site api.Site) string {
	const most = 10
	var b strings.Builder
	for _, r := range site.Refused[:min(len(site.Refused), most)] {
		fmt.Fprintf(&b, "%s: %s\n", clean(site.Name), refusedText(r))
	}
	if more := len(site.Refused) - most; more > 0 {
		fmt.Fprintf(&b, "%s: -format json lists %d more with such instances\n", clean(site.Name), more)
	}
	return b.String()
}

// tokenWarnings names the links that copy all services.
func tokenWarnings(sites []api.Site) (list []string) {
	for _, site := range sites {
		for _, gateway := range site.Tokenless {
			list = append(list, fmt.Sprintf("%s: gateway %s: the link has no token, so it copies all services; "+
				"to limit that, set token_file", site.Name, gateway))
		}
	}
	return list
}

func refusedText(r api.RefusedInstances) string {
	if r.Count == 1 {
		return clean(fmt.Sprintf("%s on %s gets no traffic: %s; %s", r.Service, r.Node, r.Reason, wanRemedy))
	}
	return clean(fmt.Sprintf("%d instances of %s get no traffic, such as on %s: %s; %s",
		r.Count, r.Service, r.Node, r.Reason, wanRemedy))
}

// addressWarnings describes the instances of a service that clients cannot use because of their
// address, in this site and in others.
func addressWarnings(ctx context.Context, cl *client.Client, members []api.Member, name string) (warnings []string, _ error) {
	for _, m := range members {
		host, _ := netip.AddrFromSlice(m.Addr) // none for an external node with a host name
		for _, i := range m.Registered {
			if i.Name == name && !m.External && view.HostOnly(host, &i) {
				warnings = append(warnings, fmt.Sprintf(
					"%s on %s has a loopback address, so only clients on that host can use it", i.ID, m.Name))
			}
		}
	}

	// Add the instances of other sites whose addresses were refused. First check in the statistics
	// that the agent supports sites, because Serf closes the connection on an unknown command.
	stats, err := cl.Stats(ctx)
	if err != nil || stats["gossip"][api.StatSites] == "" {
		return warnings, err
	}
	resp, err := cl.Sites(ctx)
	if _, refused := errors.AsType[*client.RemoteError](err); refused {
		return warnings, nil // the agent has no sites before it has joined
	}
	for _, site := range resp.Sites {
		for _, r := range site.Refused {
			if strings.EqualFold(r.Service, name) {
				warnings = append(warnings, fmt.Sprintf("in the site %s, %s", site.Name, refusedText(r)))
			}
		}
	}
	return warnings, err
}

// warnRegistered prints the warning of a registration that has succeeded.
func (c *cli) warnRegistered(resp api.ServiceRegisterResponse, err error) {
	if err == nil && resp.Warning != "" {
		c.warnf("%s", clean(resp.Warning))
	}
}
