package main

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gossip/gossip/agent/api"
)

// progress prints one line for each step of a rollout. On a terminal, it prints only results that way,
// and redraws the members in progress and a bar below them.
type progress struct {
	out             io.Writer
	terminal, color bool
	start           time.Time

	phases   map[string]api.RolloutPhase
	headline string
	drawn    int // lines that the next call replaces
}

const (
	barWidth = 24
	// maxLive limits the redrawn members, because the cursor cannot return above the screen.
	maxLive = 10
)

// The ANSI sequences that progress uses.
const (
	ansiRed, ansiGreen, ansiYellow, ansiReset = "\x1b[31m", "\x1b[32m", "\x1b[33m", "\x1b[0m"

	ansiNoWrap, ansiWrap = "\x1b[?7l", "\x1b[?7h"
	ansiEraseUp          = "\x1b[%dA\r\x1b[J"
)

func newProgress(out io.Writer, getenv func(string) string) *progress {
	p := &progress{out: out, start: time.Now(), phases: map[string]api.RolloutPhase{}}
	// The console of Windows obeys the sequences only on request.
	if f, ok := out.(*os.File); ok && getenv("TERM") != "dumb" && (runtime.GOOS != "windows" || getenv("WT_SESSION") != "") {
		info, err := f.Stat()
		p.terminal = err == nil && info.Mode()&os.ModeCharDevice != 0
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
	over := r.State.Ended() || r.State == api.RolloutPaused
	clock := fmt.Sprintf("%6.1fs  ", time.Since(p.start).Seconds())
	var live []string
	var changes strings.Builder
	for _, m := range r.Members {
		if r.Reason == m.Name+" failed: "+m.Error {
			m.Error = "" // the headline and the result have it
		}
		old, known := p.phases[m.Name]
		switch p.phases[m.Name] = m.Phase; {
		case p.terminal && inProgress(m.Phase) && !over:
			live = append(live, strings.Repeat(" ", len(clock))+p.memberLine(m, width))
		case m.Phase == old, m.Phase == api.PhaseWaiting, m.Phase == api.PhaseSkipped && (!known || over):
		default:
			changes.WriteString(clock + p.memberLine(m, width) + "\n")
		}
	}
	// A new wave or a rollback explains the changes of members, and a wait follows from them.
	headline, waits := stepText(r), r.State == api.RolloutRunning && r.Reason != ""
	if waits {
		b.WriteString(changes.String())
	}
	if headline != p.headline && !over && (!waits || !p.terminal) {
		b.WriteString(clock + headline + "\n")
	}
	if p.headline = headline; !waits {
		b.WriteString(changes.String())
	}
	if p.drawn = 0; p.terminal && !over {
		p.draw(&b, r, live)
	}
	_, _ = io.WriteString(p.out, b.String()) // the result counts, and it is printed separately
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
func (p *progress) draw(b *strings.Builder, r api.Rollout, live []string) {
	if len(live) > maxLive {
		live = append(live[:maxLive], fmt.Sprintf("         and %d more", len(live)-maxLive))
	}
	done := barWidth * r.Updated / max(r.Total, 1)
	bar := fmt.Sprintf("[%s%s] %d/%d  %s", strings.Repeat("#", done), strings.Repeat("-", barWidth-done), r.Updated, r.Total, stepText(r))
	b.WriteString(ansiNoWrap + strings.Join(append(live, bar), "\n") + ansiWrap + "\n")
	p.drawn = len(live) + 1
}

func (p *progress) memberLine(m api.RolloutMember, width int) string {
	phase := string(m.Phase)
	if p.color {
		phase = phaseColor(m) + phase + ansiReset
	}
	if m.Error != "" || m.Note != "" && !inProgress(m.Phase) {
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
