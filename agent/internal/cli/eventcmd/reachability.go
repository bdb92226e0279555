package eventcmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/lookup"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/x/suggest"
)

// pingQuery is a query that every agent only acknowledges (Serf reference 2.10).
const pingQuery = "_serf_ping"

const (
	noteMissing   = "These members may have failed a moment ago, or packets from or to them are lost."
	noteExtra     = "This agent may wrongly consider these members as failed."
	noteDuplicate = "Several members seem to have the same name. Give each its own name."
)

var noteTips = "Troubleshooting tips:\n" +
	"* Make sure that each member has its own name\n" +
	"* Check that the gossip port is open between all hosts, for UDP and for TCP\n" +
	"* Run the test on other members too\n" +
	"* Compare '" + suggest.Command("gossip members -status failed") + "' on several members"

// Reachability returns the command 'gossip reachability'.
func Reachability() *cli.Command {
	return &cli.Command{
		Name:     "reachability",
		Args:     cli.OnlyOptions,
		Synopsis: "Test whether all live members answer",
		Help:     `Ping all members and compare the answers with the list of live members. The exit code is 1 if they differ.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			verbose := fs.Bool("verbose", false, "show each answer and the time it took")
			return func(ctx context.Context, _ []string) error {
				return r.With(ctx, func(cl *client.Client) error {
					return runReachability(ctx, c, cl, *r.Format, *verbose)
				})
			}
		},
	}
}

// reachabilityResult is the result of a reachability test, and the output of -format json.
type reachabilityResult struct {
	Members    int      `json:"members"`
	Live       int      `json:"live"`
	Acks       []string `json:"acks"`       // members that answered, in order
	Missing    []string `json:"missing"`    // alive, but did not answer
	Unexpected []string `json:"unexpected"` // not alive, but answered
	Duplicates []string `json:"duplicates"` // answered more than once
	Seconds    float64  `json:"seconds"`    // of the whole query
	Last       float64  `json:"last_ack_seconds"`
	OK         bool     `json:"ok"`
}

// runReachability pings all members, compares the answers with the list of live members, and prints
// the result. It fails if they differ.
func runReachability(ctx context.Context, c *cli.Env, cl *client.Client, form cli.Format, verbose bool) error {
	members, err := lookup.ListMembers(ctx, cl)
	if err != nil {
		return cli.Failed("Error getting members", err)
	}
	live := map[string]bool{}
	for _, m := range members {
		if m.Status == api.StatusAlive {
			live[m.Name] = true
		}
	}

	// Empty lists, so that JSON shows [] and not null.
	r := reachabilityResult{
		Members:    len(members),
		Live:       len(live),
		Acks:       []string{},
		Missing:    []string{},
		Unexpected: []string{},
		Duplicates: []string{},
	}
	if form == cli.FormatText {
		if err := c.Printf("Total members: %d, live members: %d\nStarting reachability test...\n", r.Members, r.Live); err != nil {
			return err
		}
	}

	req := api.QueryRequest{Name: pingQuery, RequestAck: true}
	showDetails := verbose && form == cli.FormatText
	seen := map[string]bool{}
	start := time.Now()
	stream, err := cl.Query(ctx, req)
	if err != nil {
		return cli.Failed("Error sending query", err)
	}
	err = forEachAnswer(ctx, stream, expectAnswers(members, req, api.QueryRecordAck), func(rec api.QueryRecord) error {
		if rec.Type != api.QueryRecordAck {
			return nil
		}
		r.Last = time.Since(start).Seconds()
		if seen[rec.From] {
			r.Duplicates = append(r.Duplicates, rec.From)
		} else {
			r.Acks = append(r.Acks, rec.From)
		}
		seen[rec.From] = true
		if showDetails {
			return c.Printf("\tAck from '%s'\n", output.Clean(rec.From))
		}
		return nil
	})
	if errors.Is(err, errInterrupted) {
		return errors.New("Test interrupted") //nolint:staticcheck // Serf's words
	}
	if err != nil {
		return err
	}

	r.Seconds = time.Since(start).Seconds()
	r.compare(live, seen)
	if showDetails {
		if err := c.Printf("Query time: %0.2f sec, time to last response: %0.2f sec\n", r.Seconds, r.Last); err != nil {
			return err
		}
	}
	if form == cli.FormatText {
		err = c.Printf("%s", r.verdict())
	} else {
		err = c.PrintJSON(r)
	}
	if err != nil {
		return err
	}
	if !r.OK {
		return cli.ErrSilent
	}
	return nil
}

// compare compares the live members with those that answered.
func (r *reachabilityResult) compare(live, seen map[string]bool) {
	for _, name := range slices.Sorted(maps.Keys(live)) {
		if !seen[name] {
			r.Missing = append(r.Missing, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(seen)) {
		if !live[name] {
			r.Unexpected = append(r.Unexpected, name)
		}
	}
	r.OK = len(r.Missing)+len(r.Unexpected)+len(r.Duplicates) == 0
}

// verdict returns the result as text.
func (r *reachabilityResult) verdict() string {
	if r.OK {
		return "Successfully contacted all live nodes\n"
	}

	var b strings.Builder
	section := func(names []string, title, note string) {
		if len(names) == 0 {
			return
		}
		b.WriteString(title + "\n")
		for _, name := range names {
			b.WriteString("\t" + output.Clean(name) + "\n")
		}
		b.WriteString(note + "\n")
	}

	for _, name := range r.Duplicates {
		fmt.Fprintf(&b, "Duplicate response from '%s'\n", output.Clean(name))
	}
	if len(r.Duplicates) > 0 {
		b.WriteString(noteDuplicate + "\n")
	}
	section(r.Missing, "Received less acks than live nodes! Missing acks from:", noteMissing)
	section(r.Unexpected, "Received more acks than live nodes! Acks from non-live nodes:", noteExtra)
	b.WriteString("\n" + noteTips + "\n")
	return b.String()
}
