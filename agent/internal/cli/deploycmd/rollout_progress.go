package deploycmd

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli/output"
)

// progress prints one line for each step of a rollout. On a terminal, it prints only results that way,
// and redraws the members in progress and a bar below them.
type progress struct {
	out             io.Writer
	terminal, color bool
	start           time.Time
	size            func() (columns, rows int) // of the terminal; 0 if unknown

	phases   map[string]api.RolloutPhase // the phase of each member in the previous state
	waits    map[string]string           // what each member waited for in the previous state
	warned   []string                    // the warnings that were printed
	headline string                      // the step in the previous state
	drawn    int                         // lines that the next call replaces
}

const (
	barWidth = 24
	// maxLive limits the lines of redrawn members.
	maxLive  = 11
	ellipsis = "..."
)

// The ANSI sequences that progress uses.
const (
	ansiRed    = "\x1b[31m"
	ansiGreen  = "\x1b[32m"
	ansiYellow = "\x1b[33m"
	ansiReset  = "\x1b[0m"

	ansiNoWrap  = "\x1b[?7l"
	ansiWrap    = "\x1b[?7h"
	ansiEraseUp = "\x1b[%dA\r\x1b[J"
)

func newProgress(out io.Writer, getenv func(string) string) *progress {
	p := &progress{out: out, start: time.Now(), phases: map[string]api.RolloutPhase{}, waits: map[string]string{}}
	p.size = func() (int, int) { return 0, 0 }
	if f, ok := out.(*os.File); ok && supportsANSI(getenv) {
		p.terminal = term.IsTerminal(int(f.Fd()))
		p.size = func() (int, int) {
			columns, rows, _ := term.GetSize(int(f.Fd())) // zeros after an error
			return columns, rows
		}
	}
	p.color = p.terminal && getenv("NO_COLOR") == ""
	return p
}

// supportsANSI reports whether a terminal with this environment obeys ANSI sequences. The console
// of Windows obeys them only on request, so there only Windows Terminal counts.
func supportsANSI(getenv func(string) string) bool {
	if getenv("TERM") == "dumb" {
		return false
	}
	return runtime.GOOS != "windows" || getenv("WT_SESSION") != ""
}

// show prints what has changed since the previous state of the rollout. On a terminal, it also
// replaces the lines of the members in progress, and the bar.
func (p *progress) show(r api.Rollout) {
	var b strings.Builder
	if p.drawn > 0 {
		fmt.Fprintf(&b, ansiEraseUp, p.drawn)
	}

	// The command stops following when the rollout ends or is paused. The exception is a pause after
	// the loss of the agent that drives the rollout, because that agent may return.
	isLast := r.State.Ended() || (r.State == api.RolloutPaused && !r.NoDriver)

	// Collect the new lines: changes of members, and warnings. live has the lines to be redrawn.
	clock := fmt.Sprintf("%6.1fs  ", time.Since(p.start).Seconds())
	var changes strings.Builder
	live := p.writeMembers(&changes, r, clock, isLast)
	p.writeNewWarnings(&changes, r.Warnings, clock)

	// Print the headline of the rollout if it has changed. A new wave or a rollback causes the
	// changes of members, so its headline comes first. A wait results from those changes, so its
	// headline comes last. A terminal shows a wait only beside the progress bar.
	headline := stepText(r)
	announce := headline != p.headline && !isLast
	p.headline = headline
	waiting := r.State == api.RolloutRunning && r.Reason != ""
	if announce && !waiting {
		b.WriteString(clock + headline + "\n")
	}
	b.WriteString(changes.String())
	if announce && waiting && !p.terminal {
		b.WriteString(clock + headline + "\n")
	}

	p.drawn = 0
	if p.terminal && !isLast {
		p.draw(&b, r, live)
	}
	_, _ = io.WriteString(p.out, b.String()) // the result counts, and it is printed separately
}

// writeNewWarnings writes a line for each warning that has not been printed yet.
func (p *progress) writeNewWarnings(b *strings.Builder, warnings []string, clock string) {
	for _, text := range warnings {
		if !slices.Contains(p.warned, text) {
			b.WriteString(clock + "Warning: " + output.Clean(p.unprinted(text)) + "\n")
			p.warned = append(slices.Clip(p.warned), text)
		}
	}
}

// writeMembers writes a line to changes for each member that has changed since the previous state.
// On a terminal, the members that are being updated get a line in live instead, which the caller
// redraws each time. isLast means that this is the last state, so that nothing will be redrawn.
func (p *progress) writeMembers(changes *strings.Builder, r api.Rollout, clock string, isLast bool) (live []string) {
	width := 0
	for _, m := range r.Members {
		width = max(width, utf8.RuneCountInString(output.Clean(m.Name)))
	}

	for _, m := range r.Members {
		if r.Reason == m.Name+" failed: "+m.Error {
			m.Error = "" // do not repeat the error: the headline and the result show r.Reason
		}

		oldPhase, seenBefore := p.phases[m.Name]
		newWait := m.Waits != "" && m.Waits != p.waits[m.Name]
		p.phases[m.Name] = m.Phase
		p.waits[m.Name] = m.Waits

		switch {
		case p.terminal && inProgress(m.Phase) && !isLast:
			live = append(live, strings.Repeat(" ", len(clock))+p.memberLine(m, width))
		case m.Phase == oldPhase && !newWait:
			// The member has not changed.
		case m.Phase == api.PhaseWaiting:
			// Its turn has not come yet.
		case m.Phase == api.PhaseSkipped && (!seenBefore || isLast):
			// It was skipped from the start or at the end, and not during the rollout.
		default:
			changes.WriteString(clock + p.memberLine(m, width) + "\n")
		}
	}
	return live
}

// unprinted returns the new part of a warning. If "web-1: a" was printed, "web-1: a; b" becomes
// "web-1: b".
func (p *progress) unprinted(warning string) string {
	for _, printed := range slices.Backward(p.warned) {
		if rest, ok := strings.CutPrefix(warning, printed+"; "); ok {
			member, _, _ := strings.Cut(printed, ": ")
			return member + ": " + rest
		}
	}
	return warning
}

func stepText(r api.Rollout) string {
	switch {
	case r.State == api.RolloutRollingBack:
		return "rolling back: " + output.Clean(r.Reason)
	case r.Reason != "":
		return output.Clean(r.Reason)
	}
	return fmt.Sprintf("wave %d of %d", r.Wave, r.Waves)
}

// draw writes the lines in live and the progress bar. The next call of show erases them by moving
// the cursor up p.drawn lines. So no line may wrap, and all lines must fit on the screen, because
// the cursor cannot move above its top.
func (p *progress) draw(b *strings.Builder, r api.Rollout, live []string) {
	width, height := p.size()
	room := maxLive
	if height > 0 {
		room = min(room, height-2) // the bar and the cursor need a line each
	}
	if room <= 0 {
		live = nil
	} else if len(live) > room {
		live = append(live[:room-1], fmt.Sprintf("         and %d more", len(live)-room+1))
	}

	done := barWidth * r.Updated / max(r.Total, 1)
	bar := fmt.Sprintf("[%s%s] %d/%d  %s",
		strings.Repeat("#", done), strings.Repeat("-", barWidth-done), r.Updated, r.Total, stepText(r))
	live = append(live, bar)

	for i, line := range live {
		live[i] = fitLine(line, width)
	}
	b.WriteString(ansiNoWrap + strings.Join(live, "\n") + ansiWrap + "\n")
	p.drawn = len(live)
}

// fitLine shortens a line to a number of columns, and keeps its colors. 0 means no limit.
func fitLine(line string, width int) string {
	cut := 0  // the last byte offset at which the ellipsis still fits
	used := 0 // columns so far
	inSequence := false
	for i, r := range line {
		// A color sequence runs from ESC to "m", and takes no column.
		if inSequence || r == '\x1b' {
			inSequence = r != 'm'
			continue
		}

		if used <= width-len(ellipsis) {
			cut = i
		}
		used++
		if unicode.In(r, unicode.Han, unicode.Hangul, unicode.Hiragana, unicode.Katakana) {
			used++ // these characters are two columns wide
		}
	}

	if width == 0 || used <= width {
		return line
	}
	if strings.Contains(line[cut:], ansiReset) {
		return line[:cut] + ansiReset + ellipsis
	}
	return line[:cut] + ellipsis
}

func (p *progress) memberLine(m api.RolloutMember, width int) string {
	phase := string(m.Phase)
	if p.color {
		phase = phaseColor(m) + phase + ansiReset
	}
	if m.Waits != "" {
		phase += ", waiting: " + output.Clean(m.Waits)
	} else if m.Error != "" || (m.Note != "" && !inProgress(m.Phase)) {
		phase += ": " + memberDetail(m)
	}
	return fmt.Sprintf("  %-*s  %s", width, output.Clean(m.Name), phase)
}

func phaseColor(m api.RolloutMember) string {
	switch {
	case m.Error != "", m.Phase == api.PhaseFailed:
		return ansiRed
	case m.Phase == api.PhaseUpdated:
		return ansiGreen
	}
	return ansiYellow
}

func inProgress(phase api.RolloutPhase) bool {
	switch phase {
	case api.PhaseDraining, api.PhaseApplying, api.PhaseVerifying, api.PhaseUndraining,
		api.PhaseReturnDraining, api.PhaseReturning:
		return true
	default:
		return false
	}
}
