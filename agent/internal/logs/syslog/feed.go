// Package syslog sends an agent's log to the local syslog daemon, like Serf (Serf reference 3.8).
// The lines come from package logs, which filters them by level.
package syslog

import (
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/x/logqueue"
)

// Tag is the program name in syslog. It is Serf's, so that existing filters continue to work.
const Tag = "serf"

// closeTimeout is the maximum time that Close waits for a blocked daemon.
const closeTimeout = time.Second

// daemon has the methods of syslog.Writer that are used here. They may block.
type daemon interface {
	Debug(text string) error
	Info(text string) error
	Notice(text string) error
	Warning(text string) error
	Err(text string) error
	Close() error
}

// Feed sends lines to the daemon without blocking the caller. Safe for concurrent use. log/syslog
// reconnects to a restarted daemon. Lines lost in between are still in the agent's output.
type Feed struct {
	daemon daemon
	queue  *logqueue.Queue[line]
}

type line struct {
	level hclog.Level
	text  string
}

// start returns a Feed for d. Close closes d.
func start(d daemon) *Feed {
	note := func(text string) line { return line{hclog.Warn, "agent: " + text} }
	send := func(l line) error { return write(d, l) }
	return &Feed{daemon: d, queue: logqueue.New(send, note)}
}

// Line queues a line without time and level.
func (f *Feed) Line(level hclog.Level, text string) { f.queue.Put(line{level, text}) }

// Close sends the queued lines, in at most one second, and ends the feed.
func (f *Feed) Close() error {
	if !f.queue.Close(closeTimeout) {
		return errors.New("the syslog daemon takes no lines: some were lost")
	}
	return f.daemon.Close()
}

// write converts Serf's levels to those of syslog (Serf reference 3.8).
func write(d daemon, l line) error {
	switch l.level {
	case hclog.Trace:
		return d.Debug(l.text)
	case hclog.Debug:
		return d.Info(l.text)
	case hclog.Warn:
		return d.Warning(l.text)
	case hclog.Error:
		return d.Err(l.text)
	default: // INFO, and lines without a level
		return d.Notice(l.text)
	}
}
