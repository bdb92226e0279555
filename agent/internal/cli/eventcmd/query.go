package eventcmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/lookup"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/x/flags"
)

// errInterrupted ends a command that was waiting when it was interrupted.
var errInterrupted = errors.New("interrupted")

// Query returns the command 'gossip query'.
func Query() *cli.Command {
	return &cli.Command{
		Name:     "query",
		Args:     "[options] name [payload]",
		Synopsis: "Send a query to the members and show the answers",
		Help: `Send a query to all members, or only to those that match the filters. Show their acknowledgements
and responses. The command ends when all members have answered, or after -timeout. For each member
without a response, it prints the reason on standard error. The exit code is 1 if a handler has
failed and none has succeeded, unless a member that runs Serf was asked.

As in Serf, the expression of -tag may match any part of a value: dc=us selects us-east. If members
have both role=web and role=webproxy, the command refuses role=web. Write 'role=^web$' or 'role=web.*'.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			var nodes cli.StringList
			tags := cli.TagMap{}
			var relay uint8
			fs.Var(&nodes, "node", "`NAME,...`: query only these members; may be repeated")
			fs.Var(tags, "tag", "`KEY=REGEXP`: query only members with this tag; if repeated, all must match")
			timeout := fs.Duration("timeout", 0,
				"`TIME`: maximum time to wait for answers (default: depends on the size of the cluster)")
			noAck := fs.Bool("no-ack", false, "do not ask for acknowledgements")
			const relayUsage = "`N`: number of other members that also relay each answer, 0 to 255 (default 0)"
			fs.Func("relay-factor", relayUsage, func(v string) error {
				n, err := strconv.ParseUint(v, 10, 8)
				if err != nil {
					return errors.New("Relay factor must be between 0 and 255") //nolint:staticcheck // Serf's words
				}
				relay = uint8(n)
				return nil
			})

			return func(ctx context.Context, args []string) error {
				name, payload, err := nameAndPayload("a query", args)
				if err != nil {
					return err
				}
				if *timeout < 0 {
					return cli.Usagef("-timeout must not be negative")
				}
				// Check the expressions here, because members would just not answer an invalid one.
				for _, tag := range slices.Sorted(maps.Keys(tags)) {
					if _, err := regexp.Compile(tags[tag]); err != nil {
						return cli.Usagef("-tag %s: %v", tag, err)
					}
				}

				req := api.QueryRequest{
					FilterNodes: nodes,
					FilterTags:  tags,
					RequestAck:  !*noAck,
					RelayFactor: relay,
					Timeout:     *timeout,
					Name:        name,
					Payload:     payload,
					Reasons:     true,
				}
				return r.With(ctx, func(cl *client.Client) error { return runQuery(ctx, c, cl, req, *r.Format) })
			}
		},
	}
}

// queryResult is the output of "query -format json"; Serf's names are capitalised.
type queryResult struct {
	Acks      []string
	Responses map[string]string
	Reasons   map[string]string `json:",omitempty"` // why members have not responded
}

// runQuery sends a query and prints the answers: text as they arrive, or JSON at the end. It lists the
// members first, to know which answers to expect, and to find mistakes in the filters.
func runQuery(ctx context.Context, c *cli.Env, cl *client.Client, req api.QueryRequest, form cli.Format) error {
	members, err := lookup.ListMembers(ctx, cl)
	if err != nil {
		return cli.Failed("Error sending query", err)
	}
	req.FilterNodes = splitNodes(req.FilterNodes, lookup.MemberNames(members))
	waiting := expectAnswers(members, req, api.QueryRecordAck, api.QueryRecordResponse)
	if err := checkTagFilters(members, req); err != nil {
		return err
	}
	noteUnasked(c, members, req)

	stream, err := cl.Query(ctx, req)
	if err != nil {
		return cli.Failed("Error sending query", err)
	}

	progressf := c.Printf
	if form == cli.FormatJSON {
		progressf = func(string, ...any) error { return nil }
	}
	if err := progressf("Query '%s' dispatched\n", req.Name); err != nil {
		return err
	}

	result := queryResult{Acks: []string{}, Responses: map[string]string{}, Reasons: map[string]string{}}
	responses := 0
	outcomes := map[api.QueryOutcome]bool{}
	err = forEachAnswer(ctx, stream, waiting, func(r api.QueryRecord) error {
		switch r.Type {
		case api.QueryRecordAck:
			result.Acks = append(result.Acks, r.From)
			return progressf("Ack from '%s'\n", output.Clean(r.From))
		case api.QueryRecordSilent:
			result.Reasons[r.From] = string(r.Payload)
			outcomes[r.Outcome] = true
			return nil
		}
		outcomes[api.QuerySucceeded] = true
		result.Responses[r.From] = string(r.Payload)
		responses++
		return progressf("Response from '%s': %s\n", output.Clean(r.From), strings.TrimSuffix(string(r.Payload), "\n"))
	})
	if err != nil {
		return err
	}

	if form == cli.FormatJSON {
		slices.Sort(result.Acks)
		err = c.PrintJSON(result)
	} else {
		c.Reportf("%s", reasonsText(result.Reasons))
		text := fmt.Sprintf("Total Responses: %d\n", responses)
		if req.RequestAck {
			text = fmt.Sprintf("Total Acks: %d\n", len(result.Acks)) + text
		}
		err = c.Printf("%s", text)
	}

	if err == nil && failedEverywhere(outcomes) {
		return fmt.Errorf("no handler of the query %q has succeeded", req.Name)
	}
	return err
}

// failedEverywhere reports whether a handler has failed, and none has succeeded. One success is
// enough, because a query may search for the one member that has something. A member that runs Serf
// may have succeeded without a response.
func failedEverywhere(outcomes map[api.QueryOutcome]bool) bool {
	return outcomes[api.QueryFailed] && !outcomes[api.QuerySucceeded] && !outcomes[api.QueryUnreported]
}

// splitNodes splits lists such as a,b. The name of a member stays whole, even if it has a comma.
func splitNodes(given, known []string) (names []string) {
	for _, text := range given {
		if slices.Contains(known, text) {
			names = append(names, text)
			continue
		}
		for name := range strings.SplitSeq(text, ",") { // an empty name stays, because no name would select all members
			names = append(names, strings.TrimSpace(name))
		}
	}
	return names
}

// noteUnasked explains names and filters that select no member.
func noteUnasked(c *cli.Env, members []api.Member, req api.QueryRequest) {
	known := lookup.MemberNames(members)
	for _, name := range req.FilterNodes {
		if !slices.Contains(known, name) {
			c.Notef("there is no member %q, so it cannot answer%s", name, flags.Suggest(name, known))
		}
	}

	anySelected := func() bool {
		return slices.ContainsFunc(members, func(m api.Member) bool { return req.Selects(m.Name, m.Tags) })
	}
	if len(req.FilterTags) > 0 && !anySelected() {
		c.Notef("no member matches -tag %s", output.Pairs(req.FilterTags))
	}
}

// reasonsText has a line for each reason, with its members.
func reasonsText(reasons map[string]string) string {
	members := map[string][]string{}
	for name, reason := range reasons {
		members[reason] = append(members[reason], name)
	}
	var lines []string
	for reason, names := range members {
		lines = append(lines, fmt.Sprintf("No response from %s: %s\n", someNames(names), output.Clean(reason)))
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// someNames returns the first ten of the sorted names, in quotes.
func someNames(names []string) string {
	const most = 10
	slices.Sort(names)
	text := output.Clean("'" + strings.Join(names[:min(len(names), most)], "', '") + "'")
	if len(names) > most {
		text += fmt.Sprintf(" and %d more", len(names)-most)
	}
	return text
}

// forEachAnswer calls f for each ack and response, until all expected ones have arrived or the
// query ends.
func forEachAnswer(ctx context.Context, stream *client.QueryStream, waiting expectedAnswers, f func(api.QueryRecord) error) error {
	defer func() { _ = stream.Close() }()
	for {
		select {
		case <-ctx.Done():
			return errInterrupted
		case r, ok := <-stream.C():
			if !ok && stream.Err() != nil {
				return fmt.Errorf("the query was cut off: %w", stream.Err())
			}
			if !ok || r.Type == api.QueryRecordDone {
				return nil
			}

			if err := f(r); err != nil {
				return err
			}
			if wasLast := waiting.remove(r); wasLast {
				return nil
			}
		}
	}
}

// expectedAnswers has the answers that are still expected, by type and member.
type expectedAnswers map[[2]string]bool

// expectAnswers expects answers of these types from all live members that match the request (Serf
// reference 1.6).
func expectAnswers(members []api.Member, req api.QueryRequest, types ...string) expectedAnswers {
	w := expectedAnswers{}
	for _, m := range members {
		matches := m.Status == api.StatusAlive && req.Selects(m.Name, m.Tags)
		for _, t := range types {
			if matches && (t != api.QueryRecordAck || req.RequestAck) {
				w[[2]string{t, m.Name}] = true
			}
		}
	}
	return w
}

// remove removes an answer and reports whether it was the last one. If no answer was expected, the
// list of members may be old, so there is no last one.
func (w expectedAnswers) remove(r api.QueryRecord) bool {
	key := [2]string{r.Type, r.From}
	expected := w[key]
	delete(w, key)
	return expected && len(w) == 0
}
