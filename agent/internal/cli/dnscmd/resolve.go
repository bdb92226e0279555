package dnscmd

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/dnsserver/dnsclient"
)

// Resolve returns the command 'gossip resolve'.
func Resolve() *cli.Command {
	return &cli.Command{
		Name:     "resolve",
		Args:     "[options] name [type]",
		Synopsis: "Query the DNS server of the agent",
		Help: `Query the DNS server of a running agent, for example on a host without dig. Give the name without
the zone, such as web.service, alpha.node or _web._tcp.service. The output has the columns name,
TTL, type and data.

For names that begin with an underscore, the default type is SRV. For others, it is A.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			form := cli.FormatFlag(fs)
			addr := fs.String("dns-addr", "",
				"`HOST:PORT`: DNS address of the agent (default $GOSSIP_DNS_ADDR, else "+config.DefaultDNSAddr+")")
			zone := fs.String("dns-zone", config.DefaultDNSZone, "`ZONE`: zone of the agent (default "+config.DefaultDNSZone+")")
			short := fs.Bool("short", false, "show only the data")

			return func(ctx context.Context, args []string) error {
				if len(args) < 1 || len(args) > 2 {
					return cli.Usagef("one name must be specified, with an optional type after it")
				}

				name := qualify(args[0], *zone)
				qtype := "A"
				if strings.HasPrefix(name, "_") {
					qtype = "SRV"
				}
				if len(args) == 2 {
					qtype = strings.ToUpper(args[1])
				}

				server := cmp.Or(*addr, c.Getenv("GOSSIP_DNS_ADDR"), config.DefaultDNSAddr)
				answer, err := dnsclient.Lookup(ctx, server, name, qtype)
				if err != nil {
					return cli.Failed("Error resolving "+name, err)
				}

				value := struct {
					Name string `json:"name"`
					Type string `json:"type"`
					dnsclient.Answer
				}{name, qtype, answer}
				if err := c.Print(*form, value, resolveText(c.Style, answer, *short)); err != nil {
					return err
				}
				if len(answer.Records) > 0 && answer.Reason != "" {
					c.Notef("%s", answer.Reason)
				}
				return emptyAnswerError(name, qtype, server, answer)
			}
		},
	}
}

// qualify appends the zone to a name that is not in it and is not absolute.
func qualify(name, zone string) string {
	if strings.HasSuffix(name, ".") {
		return name
	}
	zone = strings.Trim(zone, ".")
	lowerName := strings.ToLower(name)
	lowerZone := strings.ToLower(zone)
	inZone := lowerName == lowerZone || strings.HasSuffix(lowerName, "."+lowerZone)
	if zone == "" || inZone {
		return name + "."
	}
	return name + "." + zone + "."
}

func resolveText(st output.Style, answer dnsclient.Answer, short bool) string {
	if len(answer.Records) == 0 {
		return ""
	}
	var rows [][]string
	for _, r := range slices.Concat(answer.Records, answer.Additional) {
		rows = append(rows, []string{r.Name, strconv.FormatUint(uint64(r.TTL), 10), r.Type, r.Data})
	}
	if short {
		rows = rows[:len(answer.Records)]
		for i, r := range answer.Records {
			rows[i] = []string{r.Data}
		}
		return output.Columns(rows) + "\n"
	}
	return st.Table(rows, "NAME", "TTL", "TYPE", "DATA") + "\n"
}

// emptyAnswerError returns an error that explains an answer without records.
func emptyAnswerError(name, qtype, server string, answer dnsclient.Answer) error {
	reason := ""
	if answer.Reason != "" {
		reason = ": " + answer.Reason
	}
	switch {
	case len(answer.Records) > 0:
		return nil
	case answer.Rcode == "NXDOMAIN":
		return fmt.Errorf("%s does not exist (NXDOMAIN)%s; %s", name, reason, missingNameHint(name))
	case answer.Rcode == "NOERROR":
		return fmt.Errorf("%s exists but has no %s record%s", name, qtype, reason)
	case answer.Rcode == "REFUSED":
		return fmt.Errorf("%s is not in a zone of the DNS server at %s (REFUSED)%s; name its zone with -dns-zone",
			name, server, reason)
	}
	return fmt.Errorf("the DNS server at %s cannot answer for %s (%s)%s", server, name, answer.Rcode, reason)
}

// missingNameHint returns the advice for a name that does not exist. In TAG.SERVICE.service, users
// often give the value of a member's tag, which needs its key.
func missingNameHint(name string) string {
	labels := strings.Split(strings.ToLower(name), ".")
	if slices.Index(labels, "service") != 2 || strings.HasPrefix(name, "_") {
		return "names are NODE.node or SERVICE.service, see '" + suggest.Command("gossip members") + "'"
	}
	return fmt.Sprintf("that name needs an instance with the tag %[1]s; for a member's tag such as env=%[1]s, "+
		"use %[1]s.env.%[2]s.service, and see '%[3]s'", labels[0], labels[1],
		suggest.Command("gossip members"))
}
