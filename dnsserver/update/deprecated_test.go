package update

import (
	"testing"
	"time"
)

func TestDeprecatedConfig(t *testing.T) {
	t.Parallel()
	const starting = "the agent has just started"
	for _, tt := range []struct {
		settle, age time.Duration
		want        string
	}{{0, 0, starting}, {0, DefaultSettle, "isolated"}, {time.Hour, time.Minute, starting}, {-1, 0, "isolated"}} {
		u, err := New(Config{Zone: "example.com", Owner: "x", Settle: tt.settle, Doubt: func() string { return "isolated" }})
		if err != nil {
			t.Fatal(err)
		}
		u.started = time.Now().Add(-tt.age)
		if got := (&session{Updater: u}).holdReason(); got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
