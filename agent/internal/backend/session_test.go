package backend

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend/backendtest"
)

// Each operation is allowed from its level on. One that is not listed here needs Operate.
func TestLevelOfEachOperation(t *testing.T) {
	t.Parallel()
	needs := map[string]access.Level{}
	for level, names := range map[access.Level]string{
		access.Read: `Gate View SeeServices SeeSiteServices SeeServiceID Stats Metrics Coordinate Recent Why Doctor Versions Subscribe KVList KVWatch KVWatchKeys KVIndex KVHistory KVProtected
			KVStatus Services LocalServices LocalChecks Balancer BalancerAnswer Balancers Requests Attention
			SeeAnyService SeeEvents RoundTrips UserEvents MemberChecks Sites SiteAge SiteChanges SiteView SiteIdentity FailoverList FailoverCheck FailoverView Route`,
		access.Write: `UpdateTags KVWrite KVRoom KVProtect Register ServiceRegister ServiceDeregister ServiceMaintenance Undamp
			ExternalRegister ExternalDeregister ChangeExternal FailoverSet FailoverDelete
			RegisterCheck DeregisterCheck CheckUpdate ContainersReport ServiceUpdate ServiceUpdateFinish`,
	} {
		for name := range strings.FieldsSeq(names) {
			needs[name] = level
		}
	}
	for level := range access.Operate + 1 {
		session := reflect.ValueOf(new(Backend).As(access.Caller{Level: level}))
		for i := range session.NumMethod() {
			name := session.Type().Method(i).Name
			if got := backendtest.Denied(session.Method(i)); got != (level < cmp.Or(needs[name], access.Operate)) {
				t.Errorf("%s with the level %v: denied is %t", name, level, got)
			}
		}
	}
	reader := new(Backend).As(access.Caller{Name: "grafana", Level: access.Read})
	_, err := reader.KVWrite(t.Context(), api.KVWriteRequest{Writes: []api.KVWrite{{Key: "a"}}})
	if want := `Permission denied: grafana has the level read, and needs write to change entries ("a")`; fmt.Sprint(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

// External services are entries of the whole cluster, unlike those of the agent.
func TestUnprivilegedCallerChangesNoExternalService(t *testing.T) {
	t.Parallel()
	session := reflect.ValueOf(new(Backend).As(access.Caller{Level: access.Write, Unprivileged: true}))
	for name, want := range map[string]bool{"ExternalRegister": true, "ExternalDeregister": true, "ChangeExternal": true, "ServiceRegister": false} {
		if got := backendtest.Denied(session.MethodByName(name)); got != want {
			t.Errorf("%s: denied is %t", name, got)
		}
	}
}

func TestOnlyOperatorsIgnoreAFreeze(t *testing.T) {
	t.Parallel()
	s := new(Backend).As(access.Caller{Level: access.Write})
	if _, err := s.KVWrite(t.Context(), api.KVWriteRequest{Force: true, Writes: []api.KVWrite{{Key: "k"}}}); !access.Denied(err) {
		t.Errorf("KVWrite: %v", err)
	}
	if _, err := s.KVRoom(t.Context(), api.KVRoomRequest{Force: true}); !access.Denied(err) {
		t.Errorf("KVRoom: %v", err)
	}
}
