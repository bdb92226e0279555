package cli

import (
	"context"
	"flag"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli/lookup"
	"github.com/gossip/gossip/agent/x/flags"
)

// CompletionCommand returns the command 'gossip completion'.
func CompletionCommand() *Command {
	return &Command{
		Name:     "completion",
		Args:     "bash|zsh|fish",
		Words:    []string{"bash", "zsh", "fish"},
		Synopsis: "Print a script for shell completion",
		Help: `Print a script for shell completion of commands, flags, members, services and keys. The names come
from the agent. To enable it:

    bash    eval "$(gossip completion bash)"
    zsh     eval "$(gossip completion zsh)"
    fish    gossip completion fish | source`,
		Setup: func(c *Env, _ *flag.FlagSet) Action {
			return func(ctx context.Context, args []string) error {
				text, err := flags.Completion("gossip", args, func(words []string) []string {
					return c.complete(ctx, words)
				})
				if err != nil {
					return Usagef("%v", err)
				}
				return c.Printf("%s", text)
			}
		},
	}
}

// A source lists names of the cluster for completion. It may omit those without the prefix.
type source func(ctx context.Context, cl *client.Client, prefix string) []string

// argumentSources has the names that the first argument of a command can be. If its usage ends with
// "...", they apply to all arguments.
var argumentSources = map[string][]source{
	"members":     {lookup.NodeNames},
	"members ls":  {lookup.NodeNames},
	"members rm":  {lookup.NodeNames},
	"force-leave": {lookup.NodeNames},
	"doctor":      {lookup.NodeNames},
	"rtt":         {lookup.NodeNames},
	"why":         {lookup.NodeNames, lookup.AnyServiceNames},

	"deploy":              {lookup.AnyServiceNames},
	"service ls":          {lookup.AnyServiceNames},
	"failover set":        {lookup.AnyServiceNames},
	"failover rm":         {lookup.AnyServiceNames},
	"service show":        {lookup.OwnInstanceIDs},
	"service rm":          {lookup.OwnInstanceIDs},
	"service update":      {lookup.OwnInstanceIDs},
	"service drain":       {lookup.OwnInstanceIDs},
	"service maintenance": {lookup.OwnInstanceIDs},

	"kv get":        {lookup.KeyNames},
	"kv put":        {lookup.KeyNames},
	"kv rm":         {lookup.KeyNames},
	"kv ls":         {lookup.KeyNames},
	"kv watch":      {lookup.KeyNames},
	"kv history":    {lookup.KeyNames},
	"kv diff":       {lookup.KeyNames},
	"kv rollback":   {lookup.KeyNames},
	"kv status":     {lookup.KeyNames},
	"kv protect":    {lookup.KeyNames},
	"kv unprotect":  {lookup.KeyNames},
	"kv export":     {lookup.KeyNames},
	"rollout start": {lookup.KeyNames},

	"rollout ls":         {lookup.RolloutKeys},
	"rollout status":     {lookup.RolloutKeys},
	"rollout undo":       {lookup.RolloutKeys},
	"rollout abort":      {lookup.RolloutKeys},
	"rollout pause":      {lookup.RolloutKeys},
	"rollout resume":     {lookup.RolloutKeys},
	"rollout promote":    {lookup.RolloutKeys},
	"rollout skip-watch": {lookup.RolloutKeys},

	"tags rm": {lookup.TagNames},
}

// flagSources has the names that the value of a flag can be, by the flag and its placeholder.
var flagSources = map[string][]source{
	"node NAME":         {lookup.NodeNames},
	"node NAME,...":     {lookup.NodeNames},
	"service NAME":      {lookup.AnyServiceNames},
	"key KEY":           {lookup.KeyNames},
	"key-prefix PREFIX": {lookup.KeyNames},
}

// complete returns what the last word of a command line can be, as far as it is known. Without a
// result, shells complete the names of files.
func (c *Env) complete(ctx context.Context, words []string) []string {
	last := words[len(words)-1]

	// Follow the complete words down to the command or subcommand.
	cmd := &Command{Subs: c.Commands()}
	name := ""
	for len(words) > 1 {
		next := find(cmd.Subs, words[0])
		if next == nil {
			break
		}
		name = listedName(cmd.Subs, words[0])
		cmd = next
		words = words[1:]
		if name == "help" { // its arguments are commands
			cmd.Subs = c.Commands()
		}
	}
	fs, _ := cmd.prepare(c)

	completeArgument := func(before []string) []string {
		found := slices.Clone(cmd.Words)
		if len(before) == 0 {
			for _, sub := range cmd.Subs {
				found = append(found, sub.lastName())
			}
		}
		takesSeveralNames := strings.Contains(cmd.Args, "...") || name == "rtt"
		if len(before) == 0 || takesSeveralNames {
			found = append(found, c.askNames(ctx, fs, argumentSources[name], last)...)
		}
		return found
	}

	completeFlagValue := func(f *flag.Flag) []string {
		// A placeholder such as "text|json" lists the values, unless it has capitals, as in NAME.
		arg, _ := placeholder(f)
		if strings.Contains(arg, "|") && arg == strings.ToLower(arg) {
			return strings.Split(arg, "|")
		}
		if name == "agent" { // its flags name what does not exist yet
			return nil
		}
		return c.askNames(ctx, fs, flagSources[f.Name+" "+arg], "")
	}

	return flags.Complete(fs, words, completeArgument, completeFlagValue)
}

// listedName returns the name in the help of the command that a word selects.
func listedName(list []*Command, word string) string {
	i := slices.IndexFunc(list, func(cmd *Command) bool { return slices.Contains(cmd.spellings(), word) })
	return list[i].Name
}

// askNames asks the agent that the parsed flags and the environment name. Errors are not shown,
// because they would disturb the line that the user is typing.
func (c *Env) askNames(ctx context.Context, fs *flag.FlagSet, sources []source, prefix string) (names []string) {
	if len(sources) == 0 || fs.Lookup("rpc-addr") == nil {
		return nil
	}

	// Copy the flags of the connection from those that the user has typed so far.
	own := flag.NewFlagSet("", flag.ContinueOnError)
	rpc := c.RPCFlags(own)
	fs.Visit(func(f *flag.Flag) { _ = own.Set(f.Name, f.Value.String()) })

	_ = rpc.With(ctx, func(cl *client.Client) error {
		for _, list := range sources {
			names = append(names, list(ctx, cl, prefix)...)
		}
		return nil
	})
	return names
}
