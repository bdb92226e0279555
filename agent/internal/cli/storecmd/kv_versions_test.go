package storecmd

import (
	"testing"

	"github.com/gossip/gossip/agent/api"
)

func TestMissesVersion(t *testing.T) {
	t.Parallel()
	old := api.Entry{Version: 2, Created: 1, Previous: 1}
	for name, tt := range map[string]struct {
		present api.Entry
		want    bool
	}{
		"replaced":              {api.Entry{Version: 4, Created: 1, Previous: 2}, false},
		"missed a write":        {api.Entry{Version: 4, Created: 1, Previous: 3}, true},
		"deleted after that":    {api.Entry{Version: 4, Created: 1, Previous: 3, Deleted: true}, true},
		"deleted and rewritten": {api.Entry{Version: 4, Created: 4, Previous: 3}, false},
	} {
		if got := missesVersion([]api.Entry{tt.present, old}, old); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
