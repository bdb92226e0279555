package logqueue_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/x/logqueue"
)

// output is a writer that can be made to fail or block.
type output struct {
	bytes.Buffer
	err   error
	block chan struct{}
}

func (o *output) Write(p []byte) (int, error) {
	if o.block != nil {
		<-o.block
	}
	if o.err != nil {
		return 0, o.err
	}
	return o.Buffer.Write(p)
}

// TestOutput: an output that blocks or fails delays no writer, and reports the number of lost lines
// later.
func TestOutput(t *testing.T) {
	t.Parallel()
	line := func(text string) []byte { return []byte("! " + text + "\n") }
	synctest.Test(t, func(t *testing.T) {
		w := &output{err: errors.New("disk full")}
		o := logqueue.NewOutput(w, line)
		write := func(text string) {
			if n, err := o.Write([]byte(text)); n != len(text) || err != nil {
				t.Errorf("Write = %d, %v", n, err)
			}
			synctest.Wait()
		}
		write("a\n")
		write("b\n")
		w.err = nil
		write("c\n")
		w.block = make(chan struct{})
		for range 5000 {
			write("x\n")
		}
		start := time.Now()
		o.Close(time.Second)
		if took := time.Since(start); took != time.Second {
			t.Errorf("Close took %v while the output was blocked", took)
		}
		close(w.block)
		o.Close(time.Second)
		write("late\n")
		got := w.String()
		if want := "! 2 log lines were lost: disk full\nc\nx\n! 903 log lines were lost\nx\n"; !strings.HasPrefix(got, want) || strings.Count(got, "x") != 4097 {
			t.Errorf("got %d lines: %.100q", strings.Count(got, "\n"), got)
		}
	})
}
