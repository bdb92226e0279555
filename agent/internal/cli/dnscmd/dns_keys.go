package dnscmd

import (
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/agent/x/textfile"
	"github.com/gossip/gossip/dnsserver/dnssec"
)

func dnsKeygenCommand() *cli.Command {
	return &cli.Command{
		Name:     "dns keygen",
		Args:     cli.OnlyOptions,
		Synopsis: "Generate a DNSSEC key for the zone",
		Help: `Generate a DNSSEC key. The command writes two files in BIND's format: .key (public) and .private
(readable only by its owner). It prints their path without the suffix, for -dns-dnssec-key. All
agents and servers of the zone need the same key.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			form := cli.FormatFlag(fs)
			zone := fs.String("dns-zone", config.DefaultDNSZone,
				"`ZONE`: zone that the key signs (default "+config.DefaultDNSZone+")")
			algorithm := fs.String("algorithm", "ecdsap256sha256",
				"`ecdsap256sha256|ed25519`: algorithm; all resolvers support the default, ecdsap256sha256")
			dir := fs.String("dir", ".", "`DIR`: directory for the files (default: the working directory)")

			return func(_ context.Context, args []string) error {
				a, err := dnssec.ParseAlgorithm(*algorithm)
				if err != nil {
					return cli.Usagef("%v", err)
				}
				key, err := dnssec.Generate(*zone, a)
				if err != nil {
					return err
				}

				base, err := key.Save(*dir)
				if err != nil {
					return err
				}
				if err := safefile.SyncDir(base); err != nil {
					return err
				}

				if *form == cli.FormatJSON {
					return c.PrintJSON(map[string]any{
						"file":      base,
						"zone":      key.Zone(),
						"tag":       key.Tag(),
						"algorithm": key.Algorithm().String(),
						"ds":        key.DS(),
					})
				}
				return c.Printf("%s\n", base)
			}
		},
	}
}

func dnsDSCommand() *cli.Command {
	return &cli.Command{
		Name:     "dns ds",
		Args:     "[options] FILE...",
		Synopsis: "Print the DS record of a DNSSEC key",
		Help: `Print the DS record of each key. Publish it in the parent zone. The private key is not needed.

The zone 'gossip.' has no parent zone. To make resolvers trust its key, use 'gossip dns snippet
-dnssec-key FILE'.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			form := cli.FormatFlag(fs)
			return func(_ context.Context, args []string) error {
				if len(args) == 0 {
					return cli.Usagef("name a key file, as -dns-dnssec-key takes it")
				}

				list := []map[string]any{}
				for _, file := range args {
					key, err := dnssec.LoadPublic(textfile.ReadFile, file)
					if err != nil {
						return err
					}
					anchorFields := strings.Fields(key.Anchor())
					list = append(list, map[string]any{
						"zone":      key.Zone(),
						"tag":       key.Tag(),
						"algorithm": key.Algorithm().String(),
						"digest":    anchorFields[3],
						"ds":        key.DS(),
					})
				}

				if *form == cli.FormatJSON {
					return c.PrintJSON(list)
				}
				for _, key := range list {
					fields := strings.Fields(fmt.Sprint(key["ds"])) // printed with single spaces between them
					if err := c.Printf("%s\n", strings.Join(fields, " ")); err != nil {
						return err
					}
				}
				return nil
			}
		},
	}
}
