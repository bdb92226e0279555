package main

import (
	"cmp"
	"context"
	"flag"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/flags"
)

// This file has command lines and JSON fields of version 0.1.0. They are deprecated.

// impliedSubcommand returns the subcommand for options without one, or "".
func impliedSubcommand(cmd *command, options []string) string {
	if cmd.name == "dns" && len(options) > 0 {
		return "serve"
	}
	return ""
}

// commandAsMember returns the subcommand of "members" if a member has that name, such as "list".
// The command line then lists that member, as it did before there were subcommands.
func commandAsMember(ctx context.Context, cl *client.Client, fs *flag.FlagSet) []string {
	_, word, ok := strings.Cut(fs.Name(), " ")
	if !ok {
		return nil
	}
	// If this request fails, the next one reports the failure.
	members, _ := cl.MembersFiltered(ctx, api.MembersFilteredRequest{Name: word, NoServices: true})
	return memberNames(members)
}

var optionLike = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^--?[A-Za-z][\w-]*(=|$)`) })

// protectPayload puts "--" before a payload such as -1 at the end of "event" or "query". A word
// that looks like an option stays one: a mistyped -wait must not send an event.
func protectPayload(fs *flag.FlagSet, args []string) []string {
	if fs.Name() != "event" && fs.Name() != "query" {
		return args
	}

	// The payload is the last word, directly after the name.
	last := len(args) - 1
	if last < 1 || flags.First(fs, args) != last-1 {
		return args
	}
	if payload := args[last]; !strings.HasPrefix(payload, "-") || payload == "--" || optionLike().MatchString(payload) {
		return args
	}
	return slices.Insert(slices.Clone(args), last, "--")
}

// whyJSON adds "node" and "witnesses" to the output of "why".
func whyJSON(node string, resp api.WhyResponse) any {
	return struct {
		Node string `json:"node"`
		api.WhyResponse
		Witnesses []api.Observer `json:"witnesses"`
	}{node, resp, resp.Observers}
}

// hop is an element of "hops" in the output of "dns check".
type hop struct {
	Check  string    `json:"hop"`
	Level  api.Level `json:"level"`
	Text   string    `json:"text"`
	Remedy string    `json:"remedy,omitempty"`
}

func hopsJSON(findings []api.Finding) []hop {
	levels := map[api.Level]api.Level{api.LevelWarn: "warning", api.LevelUnknown: "skipped"}
	hops := []hop{}
	for _, f := range findings {
		f.Level = cmp.Or(levels[f.Level], f.Level)
		hops = append(hops, hop{f.Check, f.Level, f.Text, f.Remedy})
	}
	return hops
}
