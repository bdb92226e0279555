package install

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/x/safefile"
)

const (
	// logFile has the logs of the containers of the last deploy that has failed.
	logFile = ".log"
	// logFileBytes limits that file. Each container gets an equal share.
	logFileBytes = 1 << 20

	// logLines and logBytes limit the excerpt that leaves the host.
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
	s, err := in.load()
	if err != nil || !s.changedBy(rollout) {
		return ""
	}

	switch {
	case s.Attempt.Log != nil:
		return *s.Attempt.Log
	case s.current() && s.Last.Order.Rollout == rollout:
		excerpt, _ := in.readLog(ctx, s)
		return excerpt
	}
	return ""
}

// keepLog saves the log of the attempt once, also if that was stopped. The rollback deletes the
// containers that have it.
func (in Installer) keepLog(ctx context.Context, s *state) {
	if s.Attempt.Log != nil {
		return
	}

	excerpt, whole := in.readLog(context.WithoutCancel(ctx), *s)
	s.Attempt.Log = &excerpt
	if in.Compose != "" { // the log of a program is in the journal already
		fmt.Fprint(in.Log, excerpt)
		s.Attempt.LogSaved = false
		if whole != "" {
			err := safefile.Write(in.path(logFile), []byte(whole), safefile.Options{Mode: 0o600})
			s.Attempt.LogSaved = err == nil
		}
	}
	_ = in.save(*s) // the next save reports a full disk
}

// logFileOf returns the file with the log of a deploy, or "".
func (in Installer) logFileOf(rollout string) string {
	if s, err := in.load(); err != nil || !s.changedBy(rollout) || s.Attempt.Log == nil || !s.Attempt.LogSaved {
		return ""
	}
	return in.path(logFile)
}

// readLog returns what the containers or the unit have logged since the last deploy began.
func (in Installer) readLog(ctx context.Context, s state) (excerpt, whole string) {
	ctx, cancel := context.WithTimeout(ctx, logTime)
	defer cancel()
	if in.Compose != "" {
		return in.logOfProject(ctx, s)
	}

	// Several units share the excerpt, so that a busy server does not hide the crash of a worker.
	for _, unit := range in.Units {
		text := journal(ctx, in.System, "--unit="+unit, s.Attempt.Began)
		if len(in.Units) > 1 {
			text = endOfLog(text, unit+" | ", len(in.Units))
		}
		whole += text
	}

	// Add the output of the install itself if the units are silent, or the install has not succeeded.
	if whole == "" || !s.current() {
		whole += journal(ctx, in.System, "--identifier="+Unit(in.Service), s.Attempt.Began)
	}
	return endOfLog(whole, "", 1), whole
}

// logOfProject reads the logs of the containers that the last deploy has created. Suspects are the
// containers that probably caused its failure. excerpt has the last lines of their logs. whole has the
// logs of all containers, with the suspects first.
func (in Installer) logOfProject(ctx context.Context, s state) (excerpt, whole string) {
	all, err := in.listContainers(ctx, compose.ProjectLabel, s.Attempt.Project)
	if err != nil {
		return unreadable(err), ""
	}
	all = all.Where(func(c compose.Container) bool { return c.Started() && !c.Created.Before(s.Attempt.Began) })

	// The excerpt has one container of each suspected service.
	suspects := slices.CompactFunc(in.suspects(all, s), func(a, b compose.Container) bool {
		return a.Service() == b.Service()
	})
	suspects = suspects[:min(len(suspects), logContainers)]
	others := all.Where(func(c compose.Container) bool { return !slices.Contains(suspects.IDs(), c.ID) })

	for i, c := range slices.Concat(suspects, others) {
		text := in.logOfContainer(ctx, c)
		head := fmt.Sprintf("==> %s, deploy %s <==\n", strings.TrimPrefix(c.Name, "/"), s.Attempt.Rollout)
		whole += head + fitLog(text+"\n", logFileBytes/len(all)-len(head))
		if i < len(suspects) {
			excerpt += endOfLog(text, c.Service()+" | ", len(suspects))
		}
	}
	return excerpt, whole
}

// suspects returns the containers whose logs probably explain a failed deploy: those that have
// newly failed. If there are none, a check or requests have failed, so it returns the containers
// behind the port, together with those that had already crashed before the deploy.
func (in Installer) suspects(all compose.Containers, s state) compose.Containers {
	failed := all.Where(func(c compose.Container) bool {
		becameUnhealthy := c.Is(compose.Unhealthy) && s.Healthy[c.Service()]
		return crashed(c) || becameUnhealthy
	})
	newlyFailed := failed.Of(without(failed.Services(), s.Attempt.Crashed)...)
	if len(newlyFailed) > 0 {
		return newlyFailed
	}

	behindPort := s.Last.Services.WithDependencies(func(service compose.Service) bool {
		return in.Port != 0 && service.Publishes(in.Port)
	})
	serving := all.Of(behindPort.Names()...).Where(compose.Container.Runs)
	if len(serving) == 0 && len(failed) == 0 {
		return all.Of(s.Released...) // without any hint, take all that have the release
	}
	return all.Of(append(serving.Services(), failed.Services()...)...)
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

// endOfLog returns the last lines of a log, each with a prefix, and without colors and other
// control characters. shares is the number of logs that share logLines and logBytes.
func endOfLog(log, prefix string, shares int) (text string) {
	lines := cleanLines(log)
	if len(lines) > logLines/shares {
		lines = shortenTraces(lines)
	}

	for _, line := range slices.Backward(lines[max(0, len(lines)-logLines/shares):]) {
		line = prefix + cutMiddle(line) + "\n"
		if len(line)+len(text) > logBytes/shares {
			break
		}
		text = line + text
	}
	return text
}

// shortenTraces keeps only the ends of each long run of indented or numbered frames. Ruby, Java,
// Node.js and PHP print the message before the stack trace, which would otherwise displace it.
func shortenTraces(lines []string) (kept []string) {
	const first, last = 2, 3 // the frames that stay at each end
	frame := regexp.MustCompile(`^[ \t]|(^|[ "])#\d+ [/{[]`)
	for len(lines) > 0 {
		// Take the n frames at the beginning, or else one ordinary line.
		n := slices.IndexFunc(lines, func(line string) bool { return !frame.MatchString(line) })
		if n < 0 {
			n = len(lines)
		}

		run := lines[:max(n, 1)]
		lines = lines[len(run):]
		if n > first+last+1 {
			run = slices.Concat(run[:first], []string{fmt.Sprintf("\t... %d lines ...", n-first-last)}, run[n-last:])
		}
		kept = append(kept, run...)
	}
	return kept
}
