package wire_test

import (
	"math"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/x/eventsize"
)

func TestPredictedSizeOfAnEvent(t *testing.T) {
	t.Parallel()
	for _, name := range []int{1, 31, 32, 255, 256} {
		for _, payload := range []int{0, 31, 32, 255, 256, 9216} {
			m := &wire.UserEvent{LTime: math.MaxUint32, Name: strings.Repeat("n", name), Payload: make([]byte, payload)}
			if got, want := eventsize.Encoded(name, payload), len(wire.Encode(m)); got != want {
				t.Errorf("%d and %d bytes: predicted %d, want %d", name, payload, got, want)
			}
		}
	}
}
