package provider

import (
	"context"
	"errors"
	"strings"
	"unicode"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/session"

	"github.com/gossip/gossip/agent/api"
)

// addError adds err with a summary of what failed, and with advice if there is any.
func addError(diags *diag.Diagnostics, summary string, err error) {
	diags.AddError(summary, explain(err))
}

// addWarnings adds texts as one warning: of several with the same summary, Terraform shows only one.
func addWarnings(diags *diag.Diagnostics, summary string, texts []string) {
	lines := make([]string, len(texts))
	for i, text := range texts {
		lines[i] = explain(errors.New(text))
	}
	if len(lines) > 0 {
		diags.AddWarning(summary, strings.Join(lines, "\n"))
	}
}

// firstNames returns a few names for the summary of a warning, so that it differs for each wave.
func firstNames(names []string) string {
	return printable(strings.Join(names[:min(len(names), 3)], ", "))
}

// addOverridden adds one warning with the guards that force has overridden in a deploy or rollout.
func addOverridden(diags *diag.Diagnostics, subject string, guards []api.OverriddenGuard) {
	var texts []string
	for _, g := range guards {
		texts = append(texts, "the guard "+g.String())
	}
	addWarnings(diags, "force has overridden guards in "+subject, texts)
}

// printable replaces control characters, since texts of members must not control the terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\n' && r != '\t' {
			return unicode.ReplacementChar
		}
		return r
	}, text)
}

// explain returns err as printable sentences, with advice.
func explain(err error) string {
	text := sentence(printable(err.Error()))
	var (
		failure *session.Error
		wait    *membership.WaitError
		guard   *membership.GuardError
		site    *membership.SiteError
	)

	conditionNotMet := errors.As(err, &wait) && wait.LastError == nil && !errors.Is(wait.Cause, context.Canceled)
	if conditionNotMet {
		text += "\n\nCheck the missing members, or increase the timeout."
	}

	switch {
	case errors.As(err, &failure):
		if hint := failure.Hint(); hint != "" {
			text += "\n\n" + hint
		}
	case errors.As(err, &guard):
		text += "\n\nCheck the agent and its network. If the member list is correct, relax " +
			"`guard`."
	case errors.As(err, &site):
		text += "\n\nCheck the link with `" +
			suggest.Command("gossip sites") + "`. To accept a list that may be old or " +
			"empty, set `guard = { refuse_isolated = false }`."
	}
	return text
}

// sentence adds a capital letter and a full stop.
func sentence(text string) string {
	if text == "" {
		return text
	}
	if first := text[0]; 'a' <= first && first <= 'z' {
		text = string(first-'a'+'A') + text[1:]
	}
	switch text[len(text)-1] {
	case '.', '!', '?':
		return text
	}
	return text + "."
}
