package catalog

import (
	"errors"
	"fmt"
	"testing"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

func TestUndosDisplaceNoInstances(t *testing.T) {
	t.Parallel()
	value := make([]byte, 1<<19)
	for _, tt := range []struct {
		rollouts, others int // MiB
		want             error
	}{{0, 63, nil}, {32, 63, nil}, {0, 64, kv.ErrReservedFull}, {16, 64, kv.ErrReservedFull}, {40, 60, kv.ErrReservedFull}} {
		m := newMember("a", "a")
		for prefix, size := range map[string]int{kv.RolloutPrefix: tt.rollouts, kv.BalancerPrefix: tt.others} {
			for i := range 2 * size {
				if err := m.WriteReserved(kv.Write{Key: fmt.Sprint(prefix, i), Value: value}); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := m.Admit(web(1, 0), nil); !errors.Is(err, tt.want) {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}
