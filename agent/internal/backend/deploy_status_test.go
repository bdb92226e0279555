package backend

import (
	"reflect"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
)

func TestScopeOfADeploy(t *testing.T) {
	t.Parallel()
	key := api.DeployKey("web")
	onlyKey := access.Scope{ExactKeys: []string{key, "other"}}
	deploy := api.RolloutOptions{Service: "web", Deploy: true}
	for name, tt := range map[string]struct {
		scope   access.Scope
		key     string
		options api.RolloutOptions
		allowed bool
	}{
		"only the key":       {onlyKey, key, deploy, true},
		"prefix and service": {access.Scope{Keys: []string{"deploy/"}, Services: []string{"web"}}, key, deploy, true},
		"only a prefix":      {access.Scope{Keys: []string{"deploy/"}}, key, deploy, false},
		"only the service":   {access.Scope{Services: []string{"web"}}, key, deploy, false},
		"another key":        {onlyKey, "other", deploy, false},
		"another service":    {onlyKey, key, api.RolloutOptions{Service: "db", Deploy: true}, false},
		"a plain rollout":    {onlyKey, key, api.RolloutOptions{Service: "web"}, false},
	} {
		s := new(Backend).As(access.Caller{Level: access.Write, Scope: &tt.scope})
		start := func() (api.Rollout, error) {
			return s.RolloutStart(t.Context(), api.RolloutStartRequest{Key: tt.key, Options: tt.options})
		}
		if allowed := !denied(reflect.ValueOf(start)); allowed != tt.allowed {
			t.Errorf("%s: allowed is %t", name, allowed)
		}
	}
}
