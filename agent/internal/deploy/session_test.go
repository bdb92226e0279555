package deploy

import (
	"cmp"
	"reflect"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/backend/backendtest"
)

// sessionOf returns the operations of an agent without parts.
func sessionOf(caller access.Caller) Session {
	return Operations{}.For(new(backend.Backend).As(caller))
}

// Each operation is allowed from its level on. One that is not listed here needs Operate. Package
// backend has the levels of those that a Session has from there; it must not change them.
func TestLevelOfEachOperation(t *testing.T) {
	t.Parallel()
	needs := map[string]access.Level{}
	for level, names := range map[access.Level]string{
		access.Read:  "RolloutList RolloutStatus FollowDeploys DeployStatus Releases",
		access.Write: "RolloutStart RolloutUndo RolloutRepeat RolloutControl DeployAnnounce DeployLog DeployRetire",
	} {
		for name := range strings.FieldsSeq(names) {
			needs[name] = level
		}
	}

	for level := range access.Operate + 1 {
		session := reflect.ValueOf(sessionOf(access.Caller{Level: level}))
		embedded := session.FieldByName("Session")
		for i := range session.NumMethod() {
			name := session.Type().Method(i).Name
			want := level < cmp.Or(needs[name], access.Operate)
			if inherited := embedded.MethodByName(name); inherited.IsValid() {
				want = backendtest.Denied(inherited)
			}
			if got := backendtest.Denied(session.Method(i)); got != want {
				t.Errorf("%s with the level %v: denied is %t", name, level, got)
			}
		}
	}
}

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
		s := sessionOf(access.Caller{Level: access.Write, Scope: &tt.scope})
		start := func() (api.Rollout, error) {
			return s.RolloutStart(t.Context(), api.RolloutStartRequest{Key: tt.key, Options: tt.options})
		}
		if allowed := !backendtest.Denied(reflect.ValueOf(start)); allowed != tt.allowed {
			t.Errorf("%s: allowed is %t", name, allowed)
		}
	}
}

func TestComparingATagNeedsTheRightToDeploy(t *testing.T) {
	t.Parallel()
	for level, denied := range map[access.Level]bool{access.Read: true, access.Write: false} {
		compare := func() (api.DeployStatusResponse, error) {
			req := api.DeployStatusRequest{Service: "web", CompareTag: true}
			return sessionOf(access.Caller{Level: level}).DeployStatus(t.Context(), req)
		}
		if got := backendtest.Denied(reflect.ValueOf(compare)); got != denied {
			t.Errorf("with the level %v: denied is %t", level, got)
		}
	}
}
