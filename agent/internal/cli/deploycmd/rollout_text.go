package deploycmd

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli/describe"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/outage"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/failing"
	"github.com/gossip/gossip/agent/x/suggest"
)

// planText describes a rollout before its first step. Members with a note come first.
func planText(r api.Rollout) string {
	var b strings.Builder
	var notes [][]string
	for _, text := range r.Warnings {
		notes = append(notes, []string{"Warning:", output.Clean(text)})
	}

	// Sort the members into their waves. Wave 0 has those that are skipped.
	waves := make([][]string, r.Waves+1)
	for _, m := range r.Members {
		if m.Wave == 0 {
			notes = append(notes, []string{"Skipped:", output.Clean(m.Name) + " " + output.Clean(m.Note)})
		} else if m.Note != "" {
			notes = append(notes, []string{"Note:", output.Clean(m.Name) + " " + output.Clean(m.Note)})
		}
		if m.Wave < len(waves) {
			waves[m.Wave] = append(waves[m.Wave], output.Clean(m.Name))
		}
	}
	if len(notes) > 0 {
		b.WriteString(output.Columns(notes) + "\n\n")
	}

	fmt.Fprintf(&b, "Rollout of %s to %s, at most %d at once",
		output.Clean(r.Key), output.Counted(r.Total, "member"), r.MaxUnavailable)
	if r.StableVersion == 0 {
		b.WriteString(" (a new key)")
	}
	if r.Undoes != "" {
		fmt.Fprintf(&b, " (back to the value before rollout %s)", output.Clean(r.Undoes))
	}
	b.WriteString("\n")
	for i, names := range waves[1:] {
		fmt.Fprintf(&b, "  wave %d: %s\n", i+1, strings.Join(names, " "))
	}

	o := r.Options
	drain := "no drain"
	if o.Drain != nil && !o.NoDrain {
		drain = "drain " + time.Duration(*o.Drain).String()
	}
	if o.Watch != nil {
		fmt.Fprintf(&b, "  %s, timeout %v, watch %v, on failure %s\n",
			drain, time.Duration(o.Timeout), time.Duration(*o.Watch), o.OnFailure)
	}
	if text := gateText(o); text != "" {
		fmt.Fprintf(&b, "  %s\n", output.Clean(text))
	}

	if r.State == api.RolloutPlanned {
		return b.String() + "Dry run: nothing was changed\n"
	}
	if r.Existing {
		return b.String() + fmt.Sprintf("Rollout %s already has this value, and is driven by %s\n",
			output.Clean(r.ID), output.Clean(r.Driver))
	}
	return b.String() + fmt.Sprintf("Started %s, driven by %s\n", output.Clean(r.ID), output.Clean(r.Driver))
}

// gateText lists the options that change the gate.
func gateText(o api.RolloutOptions) string {
	var parts []string
	for _, name := range o.IgnoreChecks {
		parts = append(parts, "ignore check "+name)
	}
	if o.MaxErrors != "" {
		parts = append(parts, "max errors "+o.MaxErrors)
	}
	if o.PauseAfter > 0 {
		parts = append(parts, fmt.Sprintf("pause after wave %d", o.PauseAfter))
	}
	if o.Force {
		parts = append(parts, "force")
	}
	return strings.Join(parts, ", ")
}

func memberDetail(m api.RolloutMember) string {
	if m.Error != "" && m.Note != "" {
		return output.Clean(m.Error + "; " + m.Note)
	}
	return output.Clean(m.Error + m.Note)
}

// rolloutText is the output of 'rollout status'.
func rolloutText(r api.Rollout) string {
	rows := [][]string{{"MEMBER", "WAVE", "PHASE"}}
	for _, m := range r.Members {
		row := []string{output.Clean(m.Name), waveText(m), string(m.Phase)}
		if m.Phase == api.PhaseReturned && m.Error != "" { // it is healthy again
			m.Error = "with the candidate: " + m.Error
		}
		if detail := memberDetail(m); detail != "" {
			row = append(row, detail)
		}
		rows = append(rows, row)
	}

	headline := describe.RolloutHeadline(r)
	for _, text := range r.Warnings {
		headline += "\nWarning: " + output.Clean(text)
	}
	return fmt.Sprintf("Rollout %s of %s, started %s, driven by %s\n%s\n\n%s\n",
		output.Clean(r.ID), output.Clean(r.Key), r.Started.Format(time.RFC3339), output.Clean(r.Driver),
		headline, output.Columns(rows))
}

func waveText(m api.RolloutMember) string {
	if m.Wave == 0 {
		return "-"
	}
	return strconv.Itoa(m.Wave)
}

func rolloutListText(list []api.Rollout) string {
	if len(list) == 0 {
		return "No rollouts\n"
	}
	rows := [][]string{{"ID", "KEY", "STARTED", "STATE", "UPDATED", "REASON"}}
	for _, r := range list {
		updated := fmt.Sprintf("%d/%d", r.Updated, r.Total)
		row := []string{output.Clean(r.ID), output.Clean(r.Key), r.Started.Format(time.RFC3339), string(r.State), updated}
		if r.Reason != "" {
			row = append(row, output.Clean(r.Reason))
		}
		rows = append(rows, row)
	}
	return output.Columns(rows) + "\n"
}

// rolloutResult describes the last state of a rollout. ok means that this state is the goal, that no
// member has failed, that a rollback has returned all members to the stable value, and that a deploy
// has not ended in an outage.
func rolloutResult(r api.Rollout, goal api.RolloutState, user suggest.User) (text string, ok bool) {
	key := output.Clean(r.Key)
	switch r.State {
	case api.RolloutPromoted:
		text = fmt.Sprintf("Promoted: %s has the new value; %d of %s updated",
			key, r.Updated, output.Counted(r.Total, "member")) + describe.UnchangedMembers(r)
	case api.RolloutRolledBack:
		text = fmt.Sprintf("Rolled back: %s keeps its stable value\nCause: %s", key, output.Clean(r.Reason))
		if r.StableVersion == 0 {
			text = fmt.Sprintf("Not promoted: %s has no stable value to return to; roll out one that works\nCause: %s",
				key, output.Clean(r.Reason))
		}
	case api.RolloutPaused:
		// Name the ID. With the key, a late approval would reach the rollout that has replaced this
		// one.
		id := phrase.Argument(r.ID, "ID")
		text = fmt.Sprintf("Paused: %s\nRun '%s' or '%s'", output.Clean(r.Reason),
			user.Command("gossip rollout resume", id), user.Command("gossip rollout abort", id))
	default:
		text = fmt.Sprintf("Not promoted: %s", output.Clean(r.Reason))
	}

	// List the exceptions: after a rollback the members that have not returned, and after a
	// promotion the members that were not updated, or have a note.
	ok = r.State == goal && !outage.Outlasts(r)
	for _, m := range r.Members {
		notReturned := r.State == api.RolloutRolledBack && m.Phase != api.PhaseReturned && m.Phase != api.PhaseSkipped
		plainlyUpdated := m.Phase == api.PhaseUpdated && m.Note == ""
		if notReturned || (r.State == api.RolloutPromoted && !plainlyUpdated) {
			state := strings.TrimSuffix(string(m.Phase)+"; "+memberDetail(m), "; ")
			text += fmt.Sprintf("\n  %s: %s", output.Clean(m.Name), state)
		}
		if notReturned || m.Phase == api.PhaseFailed {
			ok = false
		}
	}
	return text + "\n" + stillFailingText(r, user), ok
}

// stillFailingText returns the last lines for a rollout that was promoted although requests fail, or
// "". An outage at its start excuses a release that fails as many requests.
func stillFailingText(r api.Rollout, user suggest.User) string {
	if !failing.AfterPromotion(r) {
		return ""
	}

	clause := failing.Clause(r.FailedShare)
	text := strings.ToUpper(clause[:1]) + clause[1:] + ".\n"
	switch k := kind.OfRollout(r); {
	case !failing.Revertible(r):
		// There is nothing to return to.
	case k == kind.Deploy:
		text += fmt.Sprintf("If the release is the cause, run: %s\n",
			user.Command("gossip deploy", phrase.Argument(r.Options.Service, "NAME"), "-undo"))
	case k == kind.Plain:
		text += fmt.Sprintf("If the new value is the cause, run: %s\n",
			user.Command("gossip rollout undo", phrase.Argument(r.Key, "KEY")))
	}
	return text
}
