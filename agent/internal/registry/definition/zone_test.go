package definition

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/service"
)

func TestOnlyNewDefinitionsNeedAValidZoneMinimum(t *testing.T) {
	t.Parallel()
	for value, valid := range map[string]bool{"1": true, "65535": true, "0": false, "65536": false, "": false, "yes": false} {
		_, err := ServiceFromObject(map[string]any{"name": "web", "Meta": map[string]any{service.MetaPreferZone: value}}, true)
		reason := `Meta: gossip-prefer-zone: "` + value + `" is not a number of instances from 1 to 65535`
		if (err == nil) != valid || (err != nil && !strings.HasSuffix(err.Error(), reason)) {
			t.Errorf("%q: got %v", value, err)
		}

		stored := Service{Name: "web", Meta: map[string]string{service.MetaPreferZone: value}}
		stored.Complete()
		if err := stored.Validate(); err != nil {
			t.Errorf("an entry with %q: %v", value, err)
		}
	}
}
