package main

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

	"github.com/gossip/gossip/agent/api"
)

// progress prints one line for each step of a rollout. On a terminal, it prints only results that way,
// and redraws the members in progress and a bar below them.
type progress struct {
	out             io.Writer
	terminal, color bool
	start           time.Time
	size            func() (columns, rows int) // of the terminal; 0 if unknown

	phases   map[string]api.RolloutPhase
	waits    map[string]string // by member: the last that was printed
	warned   []string          // that were printed
	headline string
	drawn    int // lines that the next call replaces
}

const (
	barWidth = 24
	// maxLive limits the lines of redrawn members.
	maxLive  = 11
	ellipsis = "..."
)

// The ANSI sequences that progress uses.
const (
	ansiRed, ansiGreen, ansiYellow, ansiReset = "\x1b[31m", "\x1b[32m", "\x1b[33m", "\x1b[0m"

	ansiNoWrap, ansiWrap = "\x1b[?7l", "\x1b[?7h"
	ansiEraseUp          = "\x1b[%dA\r\x1b[J"
)

func newProgress(out io.Writer, getenv func(string) string) *progress {
	p := &progress{out: out, start: time.Now(), phases: map[string]api.RolloutPhase{}, waits: map[string]string{}}
	p.size = func() (int, int) { return 0, 0 }
	// The console of Windows obeys the sequences only on request.
	if f, ok := out.(*os.File); ok && getenv("TERM") != "dumb" && (runtime.GOOS != "windows" || getenv("WT_SESSION") != "") {
		p.terminal = isTerminal(f)
		p.size = func() (int, int) { return terminalSize(f) }
	}
	p.color = p.terminal && getenv("NO_COLOR") == ""
	return p
}

func (p *progress) show(r api.Rollout) {
	var b strings.Builder
	if p.drawn > 0 {
		fmt.Fprintf(&b, ansiEraseUp, p.drawn)
	}
	width := 0
	for _, m := range r.Members {
		width = max(width, utf8.RuneCountInString(clean(m.Name)))
	}
	over := r.State.Ended() || r.State == api.RolloutPaused && !r.NoDriver
	clock := fmt.Sprintf("%6.1fs  ", time.Since(p.start).Seconds())
	var live []string
	var changes strings.Builder
	for _, m := range r.Members {
		if r.Reason == m.Name+" failed: "+m.Error {
			m.Error = "" // the headline and the result have it
		}
		old, known := p.phases[m.Name]
		news := m.Waits != "" && m.Waits != p.waits[m.Name]
		p.phases[m.Name] = m.Phase
		p.waits[m.Name] = m.Waits
		switch {
		case p.terminal && inProgress(m.Phase) && !over:
			live = append(live, strings.Repeat(" ", len(clock))+p.memberLine(m, width))
		case m.Phase == old && !news, m.Phase == api.PhaseWaiting, m.Phase == api.PhaseSkipped && (!known || over):
		default:
			changes.WriteString(clock + p.memberLine(m, width) + "\n")
		}
	}
	for _, text := range r.Warnings {
		if !slices.Contains(p.warned, text) {
			changes.WriteString(clock + "Warning: " + clean(p.unprinted(text)) + "\n")
			p.warned = append(slices.Clip(p.warned), text)
		}
	}
	// A new wave or a rollback explains the changes of members, and a wait follows from them.
	headline := stepText(r)
	waits := r.State == api.RolloutRunning && r.Reason != ""
	if waits {
		b.WriteString(changes.String())
	}
	if headline != p.headline && !over && (!waits || !p.terminal) {
		b.WriteString(clock + headline + "\n")
	}
	p.headline = headline
	if !waits {
		b.WriteString(changes.String())
	}
	p.drawn = 0
	if p.terminal && !over {
		p.draw(&b, r, live)
	}
	_, _ = io.WriteString(p.out, b.String()) // the result counts, and it is printed separately
}

// unprinted shortens the warning of a member that has added to its last one.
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
		return "rolling back: " + clean(r.Reason)
	case r.Reason != "":
		return clean(r.Reason)
	}
	return fmt.Sprintf("wave %d of %d", r.Wave, r.Waves)
}

// draw writes the lines that the next call replaces. They must not wrap, or their number would be wrong.
// With the line of the cursor they must fit on the screen, because the cursor cannot return above it.
func (p *progress) draw(b *strings.Builder, r api.Rollout, live []string) {
	width, height := p.size()
	room := maxLive
	if height > 0 {
		room = min(room, height-2)
	}
	if room <= 0 {
		live = nil
	} else if len(live) > room {
		live = append(live[:room-1], fmt.Sprintf("         and %d more", len(live)-room+1))
	}
	done := barWidth * r.Updated / max(r.Total, 1)
	bar := fmt.Sprintf("[%s%s] %d/%d  %s", strings.Repeat("#", done), strings.Repeat("-", barWidth-done), r.Updated, r.Total, stepText(r))
	live = append(live, bar)
	for i, line := range live {
		live[i] = fitLine(line, width)
	}
	b.WriteString(ansiNoWrap + strings.Join(live, "\n") + ansiWrap + "\n")
	p.drawn = len(live)
}

// fitLine shortens a line to a number of columns, and keeps its colors. 0 means no limit.
func fitLine(line string, width int) string {
	cut := 0
	used := 0
	escape := false
	for i, r := range line {
		if escape || r == '\x1b' {
			escape = r != 'm'
			continue
		}
		if used <= width-len(ellipsis) {
			cut = i
		}
		used++
		if unicode.In(r, unicode.Han, unicode.Hangul, unicode.Hiragana, unicode.Katakana) {
			used++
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
		phase += ", waiting: " + clean(m.Waits)
	} else if m.Error != "" || m.Note != "" && !inProgress(m.Phase) {
		phase += ": " + memberDetail(m)
	}
	return fmt.Sprintf("  %-*s  %s", width, clean(m.Name), phase)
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
	case api.PhaseDraining, api.PhaseApplying, api.PhaseVerifying, api.PhaseUndraining, api.PhaseReturnDraining, api.PhaseReturning:
		return true
	default:
		return false
	}
}
