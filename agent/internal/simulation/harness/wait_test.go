package harness

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		if took := Within(t, time.Minute, time.Second, That("the third call", func() bool { calls++; return calls == 3 })); took != 2*time.Second {
			t.Errorf("the third call came after %v", took)
		}
		start := time.Now()
		if err := Poll(time.Minute, time.Second, func() error { return io.EOF }); !errors.Is(err, io.EOF) || time.Since(start) != 61*time.Second {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
	})
}
