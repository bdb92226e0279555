package install

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/install/compose"
)

const (
	logLines = 20
	logBytes = 4 << 10
	// linesToRead reaches the message before a long stack trace.
	linesToRead = "300"
	// logTime limits how long a log delays a rollback. On a busy host, Docker answers slowly for a
	// container that keeps restarting.
	logTime = 12 * time.Second
	// logContainers is the number of containers that share the lines.
	logContainers = 4
)

// LogOf returns the end of the log of what a deploy has installed, or "".
func (in Installer) LogOf(ctx context.Context, rollout string) string {
	switch s, err := in.load(); {
	case err != nil || !s.changedBy(rollout):
	case s.Attempt.Log != nil:
		return *s.Attempt.Log
	case s.current() && s.Last.Order.Rollout == rollout:
		return in.readLog(ctx, s)
	}
	return ""
}

// keepLog saves the log of the attempt once, also if that was stopped. The rollback deletes the
// containers that have it.
func (in Installer) keepLog(ctx context.Context, s *state) {
	if s.Attempt.Log == nil {
		text := in.readLog(context.WithoutCancel(ctx), *s)
		s.Attempt.Log = &text
		if in.Compose != "" { // the log of a program is in the journal already
			fmt.Fprint(in.Log, text)
		}
		_ = in.save(*s) // the next save reports a full disk
	}
}

func (in Installer) readLog(ctx context.Context, s state) string {
	ctx, cancel := context.WithTimeout(ctx, logTime)
	defer cancel()
	if in.Compose != "" {
		return in.logOfProject(ctx, s)
	}
	text := ""
	if in.Unit != "" {
		text = journal(ctx, in.System, "--unit="+in.Unit, s.Attempt.Began)
	}
	if text == "" || !s.current() {
		text += journal(ctx, in.System, "--identifier="+Unit(in.Service), s.Attempt.Began)
	}
	return endOfLog(text, "", 1)
}

// logOfProject prefers the containers that have failed.
func (in Installer) logOfProject(ctx context.Context, s state) string {
	all, err := in.listContainers(ctx, compose.ProjectLabel, s.Attempt.Project)
	if err != nil {
		return unreadable(err)
	}
	all = where(all, func(c compose.Container) bool { return c.Started() && !c.Created.Before(s.Attempt.Began) })
	list := where(all, func(c compose.Container) bool {
		return crashed(c) || c.Is(compose.Unhealthy) && s.Healthy[c.Service()]
	})
	if len(list) == 0 {
		list = all.Of(s.Released...)
	}
	list = slices.CompactFunc(list, func(a, b compose.Container) bool { return a.Service() == b.Service() })
	list = list[:min(len(list), logContainers)]
	var text strings.Builder
	for _, c := range list {
		text.WriteString(endOfLog(in.logOfContainer(ctx, c), c.Service()+" | ", len(list)))
	}
	return text.String()
}

func (in Installer) logOfContainer(ctx context.Context, c compose.Container) string {
	logs := docker("logs", "--tail", linesToRead, c.ID)
	logs.Stderr = true
	text, err := in.System.Output(ctx, logs)
	if err != nil && text == "" {
		return unreadable(err)
	}
	return text
}

func unreadable(err error) string { return fmt.Sprintln("cannot read the log:", err) }

// journal returns the last lines since a time. Without --reverse, systemd 252 returns the first ones.
func journal(ctx context.Context, system System, filter string, since time.Time) string {
	_, _ = system.Output(ctx, Command{Args: []string{"journalctl", "--sync"}})
	text, _ := system.Output(ctx, Command{Args: []string{
		"journalctl", "--quiet", "--output", "cat", "--all", "--reverse", "--lines", linesToRead, filter,
		"--since", fmt.Sprintf("@%d.%06d", since.Unix(), since.Nanosecond()/1000),
	}})
	lines := slices.Collect(strings.Lines(text))
	slices.Reverse(lines)
	return strings.Join(lines, "")
}

// endOfLog returns the last lines of one of several logs that share the limits. It removes colors and
// other control characters.
func endOfLog(log, prefix string, shares int) (text string) {
	log = regexp.MustCompile(`\x1b\[[0-9;]*[A-Za-z]|[^\P{Cc}\t\r\n]`).ReplaceAllString(strings.ToValidUTF8(log, "?"), "")
	lines := strings.FieldsFunc(log, func(r rune) bool { return r == '\n' || r == '\r' })
	if len(lines) > logLines/shares {
		lines = shortenTraces(lines)
	}
	for _, line := range slices.Backward(lines[max(0, len(lines)-logLines/shares):]) {
		if line = prefix + shorten(line) + "\n"; len(line)+len(text) > logBytes/shares {
			break
		}
		text = line + text
	}
	return text
}

// shortenTraces keeps only the ends of each long run of indented lines. Ruby, Java and Node.js print
// the message before the stack trace, which would otherwise displace it.
func shortenTraces(lines []string) (kept []string) {
	const first, last = 2, 3
	for len(lines) > 0 {
		n := slices.IndexFunc(lines, func(line string) bool { return line[0] != ' ' && line[0] != '\t' })
		if n < 0 {
			n = len(lines)
		}
		run := lines[:max(n, 1)]
		if lines = lines[len(run):]; n > first+last+1 {
			run = slices.Concat(run[:first], []string{fmt.Sprintf("\t... %d lines ...", n-first-last)}, run[n-last:])
		}
		kept = append(kept, run...)
	}
	return kept
}
