package cli

import (
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestUnreadInputOfSlowCommand(t *testing.T) {
	t.Parallel()
	for delay, want := range map[time.Duration]bool{pipeWait / 2: true, 2 * pipeWait: false} {
		synctest.Test(t, func(t *testing.T) {
			r, w, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			defer w.Close()
			defer time.AfterFunc(delay, func() { _, _ = w.WriteString("value") }).Stop()

			if got := (&Env{Stdin: r}).HasUnreadInput(t.Context()); got != want {
				t.Errorf("bytes after %v: got %t", delay, got)
			}
		})
	}
}
