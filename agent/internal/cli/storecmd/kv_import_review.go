package storecmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/entries/importer"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// This file has the messages about a plan that an import and a restore share.

// planWords are the parts of messages in which an import and a restore differ.
type planWords struct {
	verb, nothing string
	held          string // what the keys of importer.Plan.Protected are
	list          string // selects the entries for jq
}

// reviewProtected refuses a plan that changes protected keys, unless the options skip or force
// them. It also warns about changes of other keys that have or have had rollouts.
func reviewProtected(c *cli.Env, plan importer.Plan, o importer.Options, words planWords, input string) error {
	keys := phrase.Quoted(plan.Protected)
	switch {
	case len(plan.Protected) == 0:
		// No protected key differs.
	case o.SkipProtected:
		c.Warnf("skipping protected keys that differ: %s\n%s", keys, rolloutAdvice(plan.Protected[0], words.list, input))
	case !o.Force:
		c.Reportf("%s: %s: %s\n", words.nothing, words.held, keys)
		names := sortedUnique(plan.Readers)
		if len(names) > 0 {
			c.Reportf("These members have a handler or template for such a key, or do not answer: %s\n",
				output.Clean(phrase.Some(names)))
		}
		c.Reportf("To %s the other keys, add -skip-protected. With -force, all members get all changes at once.\n%s\n",
			words.verb, rolloutAdvice(plan.Protected[0], words.list, input))
		return cli.ErrSilent
	}

	if len(plan.RolledOut) > 0 {
		c.WarnAbout([]string{backend.RolledOutWarning(plan.RolledOut)})
	}
	if len(plan.Running) > 0 {
		c.WarnAbout([]string{"the " + words.verb + " ends the rollout of " + phrase.Quoted(plan.Running) +
			"; all members get the change at once"})
	}
	return nil
}

// sortedUnique returns a sorted copy of a list, without duplicates.
func sortedUnique(list []string) []string {
	sorted := slices.Sorted(slices.Values(list))
	return slices.Compact(sorted)
}

// rolloutAdvice returns the command that rolls out a value of an export or a backup.
func rolloutAdvice(key, list, input string) string {
	file := "FILE"
	if input != "-" {
		file = phrase.Argument(cli.InputName(input), file)
	}
	return strings.Join([]string{
		"To roll out the value that the input has for such a key, run:",
		fmt.Sprintf(`  jq -r --arg key %s '%s | select(.key == $key).value' %s | base64 -d > value`,
			phrase.Argument(key, "KEY"), list, file),
		"  " +
			suggest.Command("gossip rollout start", phrase.Argument(key, "KEY"), "@value -service NAME"),
	}, "\n")
}

func equalText(equal int) string {
	if equal == 0 {
		return ""
	}
	return fmt.Sprintf("; %d are equal, and stay unchanged", equal)
}

// warnIncomplete warns if a plan was made by an agent that may lack entries.
func warnIncomplete(c *cli.Env, plan importer.Plan) {
	if plan.Incomplete == "" {
		return
	}
	c.Warnf("free space was checked only against the entries of this agent: %s", output.Clean(plan.Incomplete))
	if plan.Equal > 0 {
		c.Warnf("skipped entries may have newer values on other members; import again when this agent has all entries")
	}
}

// changeCells returns the table of a plan.
func changeCells(plan importer.Plan) (table [][]string) {
	for _, row := range plan.Rows {
		cells := []string{row.Change, output.Clean(row.Key)}
		if state := keyState(row.Protected, row.Rollout); state != "" {
			cells = append(cells, state)
		}
		table = append(table, cells)
	}
	return table
}
