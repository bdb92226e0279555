// Package logs has the loggers of the agent. They implement go-hclog's interface and write Serf's
// format or JSON. The level can change at run time. The output can be held until the banner is
// printed. A ring of recent lines serves the RPC command monitor (Serf reference 3.8).
//
// Callers must keep keys and tokens out of messages and arguments.
//
// A line of text has the form
//
//	2006/01/02 15:04:05 [INFO] agent: text: key=value
//
// with Serf's level names TRACE, DEBUG, INFO, WARN and ERR. go-hclog itself writes ERROR and pads
// shorter names. A message without arguments equals Serf's byte for byte.
package logs

import (
	"fmt"
	"io"
	"log"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Format is the format of log lines.
type Format string

// Formats of the output. The ring, and so the RPC command monitor, always uses text.
const (
	Text Format = "text"
	JSON Format = "json"
)

// ParseLevel parses one of Serf's level names: trace, debug, info, warn or err, in upper or lower
// case.
func ParseLevel(text string) (hclog.Level, error) {
	name := strings.ToUpper(text)
	for level, n := range levelNames {
		if n == name {
			return level, nil
		}
	}
	return hclog.NoLevel, fmt.Errorf("Unknown log level: %s", name) //nolint:staticcheck // Serf's text, which clients compare
}

// LevelNames returns the names that ParseLevel accepts, from the lowest to the highest level.
func LevelNames() []string { return []string{"TRACE", "DEBUG", "INFO", "WARN", "ERR"} }

var levelNames = map[hclog.Level]string{
	hclog.Trace: "TRACE",
	hclog.Debug: "DEBUG",
	hclog.Info:  "INFO",
	hclog.Warn:  "WARN",
	hclog.Error: "ERR",
}

// maxHeldLines is the maximum number of lines held until Release. Further lines are dropped and
// counted.
const maxHeldLines = 4096

// Options sets up a Log.
type Options struct {
	Level  hclog.Level // minimum level of the output; NoLevel means Info
	Format Format      // "" means Text
	Output io.Writer   // nil means no output
	// Hold keeps lines from the output until Release.
	Hold bool
	// RingSize is the number of lines in the ring. 0 or less means DefaultRingSize.
	RingSize int
}

// Log receives the lines of all loggers of an agent. Safe for concurrent use.
type Log struct {
	level atomic.Int32 // hclog.Level
	ring  *Ring

	mu      sync.Mutex // guards the fields below and keeps lines whole and in order
	format  Format
	out     io.Writer
	holding bool
	held    [][]byte
	dropped int // lines above maxHeldLines
	tee     []func(level hclog.Level, text string)
	private io.Writer // nil unless Conceal was called
	hint    string
}

// New returns a log.
func New(opts Options) *Log {
	l := &Log{
		ring:    NewRing(opts.RingSize),
		format:  opts.Format,
		out:     opts.Output,
		holding: opts.Hold,
	}
	if l.out == nil {
		l.out = io.Discard
	}
	l.SetLevel(opts.Level)
	return l
}

// SetLevel sets the minimum level of the output. NoLevel means Info.
func (l *Log) SetLevel(level hclog.Level) {
	if level == hclog.NoLevel {
		level = hclog.Info
	}
	l.level.Store(int32(level))
}

// Level returns the minimum level of the output.
func (l *Log) Level() hclog.Level { return hclog.Level(l.level.Load()) }

// Ring returns the ring of recent lines of all levels.
func (l *Log) Ring() *Ring { return l.ring }

// Tee also passes every line of the output to f, without time and level. f is called from the
// goroutine that logs, so it must not block, and must not log itself. Package syslog uses it.
func (l *Log) Tee(f func(level hclog.Level, text string)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tee = append(l.tee, f)
}

// Release writes the held lines. From then on lines are written at once.
func (l *Log) Release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.holding {
		return
	}

	l.holding = false
	held := l.held
	l.held = nil
	if l.dropped > 0 {
		e := entry{
			time:  time.Now(),
			level: hclog.Warn,
			name:  "agent",
			msg:   fmt.Sprintf("%d log lines were dropped before the log was shown", l.dropped),
		}
		held = append(held, e.format(l.format))
	}
	for _, line := range held {
		_, _ = l.out.Write(line) // the agent continues without its log
	}
}

// Line returns a formatted line.
func Line(format Format, level hclog.Level, name, text string) []byte {
	e := entry{time: time.Now(), level: level, name: name, msg: text}
	return e.format(format)
}

// Logger returns a logger for a component such as "agent" or "serf". Its SetLevel sets the level of
// the whole Log.
func (l *Log) Logger(name string) hclog.Logger { return &logger{log: l, name: name} }

// Std returns a logger for libraries that use the standard library's, such as memberlist. A line
// such as "[WARN] memberlist: text" keeps its level and component. A line without a level passes
// every filter, as in Serf.
func (l *Log) Std() *log.Logger { return log.New(l.Writer(), "", 0) }

// Writer returns the writer of Std. Each Write has one or more lines. It never returns an error.
func (l *Log) Writer() io.Writer { return lineWriter{log: l} }

// write adds an entry to the ring. If its level is high enough, it also goes to the functions of
// Tee, and to the output or the held lines.
func (l *Log) write(e entry) {
	e.time = time.Now()
	marked := e
	if marked.hasPrivate() {
		e = marked.replacePrivate(func(p Private) string { return string(p) })
	}
	text := e.text()
	l.ring.add(e.level, e.stamp()+text)

	shown := e.level == hclog.NoLevel || e.level >= l.Level()
	if !shown {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.private != nil && marked.hasPrivate() {
		_, _ = l.private.Write(e.format(l.format)) // this error cannot be logged
		e = marked.replacePrivate(func(Private) string { return l.hint })
		text = e.text()
	}
	for _, f := range l.tee {
		f(e.level, text)
	}

	line := e.format(l.format)
	switch {
	case !l.holding:
		_, _ = l.out.Write(line) // this error cannot be logged
	case len(l.held) < maxHeldLines:
		l.held = append(l.held, line)
	default:
		l.dropped++
	}
}
