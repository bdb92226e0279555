package syslog

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// fake is a daemon that records lines. It blocks until unblock is closed.
type fake struct {
	got     chan string
	unblock chan struct{} // nil never blocks
	closed  chan struct{}
}

// queued is how many lines wait at most.
const queued = 4096

func newFake() *fake { return &fake{got: make(chan string, 2*queued), closed: make(chan struct{})} }

func (f *fake) take(severity, text string) error {
	if f.unblock != nil {
		<-f.unblock
	}
	f.got <- severity + " " + text
	return nil
}

func (f *fake) Debug(text string) error   { return f.take("debug", text) }
func (f *fake) Info(text string) error    { return f.take("info", text) }
func (f *fake) Notice(text string) error  { return f.take("notice", text) }
func (f *fake) Warning(text string) error { return f.take("warning", text) }
func (f *fake) Err(text string) error     { return f.take("err", text) }

// Close may be called twice, as that of package log/syslog.
func (f *fake) Close() error {
	select {
	case <-f.closed:
	default:
		close(f.closed)
	}
	return nil
}

func TestLevels(t *testing.T) {
	t.Parallel()
	d := newFake()
	f := start(d)
	for _, level := range []hclog.Level{hclog.Trace, hclog.Debug, hclog.Info, hclog.Warn, hclog.Error, hclog.NoLevel} {
		f.Line(level, "serf: text")
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	<-d.closed
	f.Line(hclog.Error, "after the end")
	if err := f.Close(); err != nil {
		t.Errorf("closing twice: %v", err)
	}
	close(d.got)
	var got []string
	for l := range d.got {
		got = append(got, strings.TrimSuffix(l, " serf: text"))
	}
	if want := []string{"debug", "info", "notice", "warning", "err", "notice"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestSlowDaemon: a slow daemon does not block the caller, and dropped lines are reported.
func TestSlowDaemon(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newFake()
		d.unblock = make(chan struct{})
		f := start(d)
		f.Line(hclog.Info, "taken")
		synctest.Wait() // the daemon is processing the first line
		for i := range queued + 7 {
			f.Line(hclog.Info, fmt.Sprint(i))
		}
		close(d.unblock)
		synctest.Wait()
		f.Line(hclog.Info, "later")
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		close(d.got)
		var got []string
		for l := range d.got {
			got = append(got, l)
		}
		if len(got) != queued+3 || got[1] != "warning agent: 7 log lines were lost" || got[queued+2] != "notice later" {
			t.Errorf("got %d lines: %q", len(got), got[:min(3, len(got))])
		}
	})
}

// TestDeadDaemon: Close does not wait long for a blocked daemon.
func TestDeadDaemon(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newFake()
		d.unblock = make(chan struct{})
		f := start(d)
		f.Line(hclog.Info, "stuck")
		began := time.Now()
		if err := f.Close(); err == nil || time.Since(began) != closeTimeout {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
		close(d.unblock) // ends the goroutine
	})
}
