package storecmd

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/entries/backup"
	"github.com/gossip/gossip/agent/internal/entries/restore"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

var foundingRisk = "Each host of the new cluster runs its entry handlers for the restored keys.\n" +
	"If old hosts still run, this host joins them when it reaches them. What you write here then replaces their values.\n" +
	"To test a backup, use '" + suggest.Command("gossip init test") + "' and '" +
	suggest.Command("gossip restore -other-cluster") + "' instead.\n"

// shownRows limits each list of a preview without -check.
const shownRows = 40

// review prints a plan, and returns an error if the options do not allow it.
func (r *restoreRun) review(p restore.Plan) error {
	var text strings.Builder
	section := func(title string, rows [][]string) {
		if len(rows) == 0 {
			return
		}
		shown := rows
		if !r.Check {
			shown = rows[:min(len(rows), shownRows)]
		}
		fmt.Fprintf(&text, "%s:\n%s\n", title, output.Indent(output.Columns(shown)))
		if len(shown) < len(rows) {
			fmt.Fprintf(&text, "  and %d more; -check lists all\n", len(rows)-len(shown))
		}
	}

	section("Changes", changeCells(p.Plan))
	section("Tokens", rowCells(p.Tokens.Rows))
	section("Only in the cluster (-delete deletes keys)", rowCells(p.Kept))
	section("Handlers that will run", handlerCells(p.Handlers))

	switch {
	case len(p.Unknown) > 0:
		fmt.Fprintf(&text, "Handlers may also run on these members, which are down or do not answer: %s\n",
			output.Clean(phrase.Some(p.Unknown)))
	case len(p.Handlers) == 0 && !p.Agent.Waiting:
		// This is not promised if the agent waits to found the cluster: hosts that join it later
		// will run their handlers.
		text.WriteString("No handler will run.\n")
	}
	if !slices.EqualFunc(r.File.Keys, p.Agent.Keys, bytes.Equal) {
		text.WriteString("The cluster keeps its gossip keys, which differ from those of the backup. " +
			"Make a new backup afterwards.\n")
	}
	if p.Agent.Waiting && !r.rebuilt { // a rebuild has printed this already
		text.WriteString("This agent will bootstrap the cluster.\n" + foundingRisk)
	}
	if err := r.Printf("%s", text.String()); err != nil {
		return err
	}

	r.WarnAbout(p.Tokens.Warnings)
	if err := reviewProtected(r.Env, p.Plan, p.Options, restoreWords, r.input); err != nil {
		return err
	}
	if !r.Check {
		return nil
	}
	return r.printCounts(countText(p) + " can be restored" + equalText(p.Equal))
}

func (r *restoreRun) headline() string {
	f := r.File
	text := fmt.Sprintf("Backup of %s, made on %s at %s: %s.\n", backup.Name(f.Cluster), output.Clean(f.Node), f.Date(), f.Summary())
	if f.Stale {
		text += "It was made with -stale, so it may lack entries or have old values.\n"
	}
	return text
}

// countText keeps entries and tokens apart, as the headline does.
func countText(p restore.Plan) string {
	if p.Tokens.Changes == 0 {
		return fmt.Sprintf("%d entries", len(p.Writes))
	}
	return fmt.Sprintf("%d entries and %s", len(p.Writes), output.Counted(p.Tokens.Changes, "token"))
}

func rowCells(rows []restore.Row) (table [][]string) {
	for _, row := range rows {
		table = append(table, []string{row.Change, output.Clean(row.Name), row.Detail})
	}
	return table
}

func handlerCells(handlers []restore.Handler) (table [][]string) {
	for _, h := range handlers {
		table = append(table, []string{
			output.Clean(h.Command),
			"for " + output.Clean(h.Keys),
			"on " + output.Clean(h.Members),
		})
	}
	return table
}
