package main

import (
	"bytes"
	"io"
	"log/slog"
	"time"

	"github.com/gossip/gossip/agent/x/logqueue"
)

// logWait is the time limit for writing the last lines of the log.
const logWait = time.Second

// newLogger returns a logger for a value of -log-format.
func newLogger(w io.Writer, format string, level slog.Level) *slog.Logger {
	how := &slog.HandlerOptions{Level: level}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, how))
	}
	return slog.New(slog.NewTextHandler(w, how))
}

// queueLog returns a writer for w that never blocks or ends the daemon.
func queueLog(w io.Writer, format string) logqueue.Output {
	logqueue.SurviveBrokenPipe()
	return logqueue.NewOutput(w, func(text string) []byte {
		var line bytes.Buffer
		newLogger(&line, format, slog.LevelWarn).Warn(text)
		return line.Bytes()
	})
}
