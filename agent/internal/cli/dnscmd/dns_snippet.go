package dnscmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/dns/dnssnippet"
	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/agent/x/textfile"
	"github.com/gossip/gossip/dnsserver/dnssec"
)

func dnsSnippetCommand() *cli.Command {
	kinds := strings.Join(dnssnippet.Kinds(), "|")
	return &cli.Command{
		Name:     "dns snippet",
		Args:     "[options] " + kinds,
		Synopsis: "Print configuration for a resolver or HAProxy that uses this zone",
		Words:    dnssnippet.Kinds(),
		Help: `Print configuration for the resolver of this host, so that it forwards the zone to the agent, or
for HAProxy, so that it finds servers by DNS. The zone and the DNS address come from the running
agent, unless you set the flags.

With -listen, HAProxy's configuration is complete, for programs on this host that call a service by
HTTP. Add it to haproxy.cfg, with one port for each service. To change it later, replace the lines
from '# BEGIN gossip-PORT' to '# END gossip-PORT':

    gossip dns snippet haproxy -service api -listen 127.0.0.1:8080`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			where := dnsTargetFlags(c, fs)
			var keys cli.StringList
			fs.Var(&keys, "dnssec-key", "`FILE`: DNSSEC key of the zone, for resolvers to trust; may be repeated")
			var others cli.StringList
			fs.Var(&others, "also", "`IP:PORT`: DNS address of another agent, used if the first one is down; may be repeated")
			service := fs.String("service", "web", "`NAME`: service for HAProxy's configuration (default web)")
			listen := fs.String("listen", "", "`IP:PORT`: address at which HAProxy accepts HTTP requests for the service")

			return func(ctx context.Context, args []string) error {
				if len(args) != 1 {
					return cli.Usagef("name one of %s", kinds)
				}

				server, zone, err := where.find(ctx)
				if err != nil {
					return err
				}
				addr, err := netip.ParseAddrPort(server)
				if err != nil {
					return fmt.Errorf("-dns-addr %q must be an IP address with a port: "+
						"a resolver cannot look up its own servers", server)
				}

				params := dnssnippet.Params{Zone: zone, Addr: addr, Service: *service, Listen: *listen}
				for _, text := range others {
					other, err := netip.ParseAddrPort(text)
					if err != nil {
						return fmt.Errorf("-also %q must be an IP address with a port, such as 10.0.0.6:8600", text)
					}
					params.Others = append(params.Others, other)
				}

				for _, file := range keys {
					key, err := dnssec.LoadPublic(textfile.ReadFile, file)
					if err != nil {
						return err
					}
					if strings.TrimSuffix(key.Zone(), ".") != strings.ToLower(strings.TrimSuffix(zone, ".")) {
						return fmt.Errorf("key %s is for the zone %s and not for %s", file, key.Zone(), zone)
					}
					params.Anchor = append(params.Anchor, key.Anchor())
				}

				text, err := dnssnippet.Render(args[0], params)
				if err != nil {
					return err
				}
				return c.Printf("%s", text)
			}
		},
	}
}

// dnsTarget has the flags for the address and the zone of a DNS server.
type dnsTarget struct {
	cli        *cli.Env
	rpc        *cli.RPCOptions
	addr, zone string
}

func dnsTargetFlags(c *cli.Env, fs *flag.FlagSet) *dnsTarget {
	w := &dnsTarget{cli: c, rpc: c.RPCFlags(fs)}
	fs.StringVar(&w.addr, "dns-addr", "",
		"`HOST:PORT`: DNS address of the agent (default $GOSSIP_DNS_ADDR, else the address that the agent reports)")
	fs.StringVar(&w.zone, "dns-zone", "", "`ZONE`: zone of the agent (default: the zone that the agent reports)")
	return w
}

// askTimeout is the time limit for the agent's answer.
const askTimeout = 3 * time.Second

// find returns the address and the zone of the DNS server. What the flags and the environment do
// not set comes from the agent. If the agent cannot report it, find prints a note and uses the
// defaults.
func (w *dnsTarget) find(ctx context.Context) (addr, zone string, err error) {
	addr = cmp.Or(w.addr, w.cli.Getenv("GOSSIP_DNS_ADDR"))
	zone = w.zone
	if addr == "" || zone == "" {
		askedAddr, askedZone, err := w.ask(ctx)
		if err != nil {
			w.cli.Notef("taking %s and %s, since the agent does not say: %s",
				cmp.Or(addr, config.DefaultDNSAddr), cmp.Or(zone, config.DefaultDNSZone), output.OneLine(err))
		}
		addr = cmp.Or(addr, askedAddr, config.DefaultDNSAddr)
		zone = cmp.Or(zone, askedZone, config.DefaultDNSZone)
	}

	server, err := config.Reachable(addr)
	if err != nil {
		err = fmt.Errorf("-dns-addr %q is not HOST:PORT: %w", addr, err)
	}
	return server, zone, err
}

// ask reads the DNS address and the zone from the statistics of the agent.
func (w *dnsTarget) ask(ctx context.Context) (addr, zone string, err error) {
	cfg, err := w.rpc.Config()
	if err != nil {
		return "", "", err
	}

	err = cli.WithAgentFor(ctx, cfg, askTimeout, func(ctx context.Context, cl *client.Client) error {
		status, err := agentstatus.Read(ctx, cl)
		if err != nil {
			return err
		}

		addr = status.DNS.Addr
		zone = status.DNS.Zone
		if waiting := status.DNS.WaitingFor; addr == "" && waiting != "" {
			return fmt.Errorf("its DNS server waits for %s", waiting)
		}
		if addr == "" {
			return errors.New("it answers no DNS (it runs Serf, or its dns_addr is empty)")
		}
		return nil
	})
	return addr, zone, err
}
