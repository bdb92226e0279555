package backend

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
)

// Each operation is allowed from its level on. One that is not listed here needs Operate.
func TestLevelOfEachOperation(t *testing.T) {
	t.Parallel()
	needs := map[string]access.Level{}
	for level, names := range map[access.Level]string{
		access.Read: `Gate View SeeServices SeeSiteServices SeeServiceID Stats Metrics Coordinate Recent Why Doctor Versions Subscribe KVList KVWatch KVIndex KVHistory KVProtected
			KVStatus Services LocalServices LocalChecks RolloutList RolloutStatus FollowDeploys DeployStatus Releases Balancer BalancerAnswer Balancers Requests Attention
			SeeAnyService SeeEvents RoundTrips UserEvents MemberChecks Sites SiteAge SiteChanges SiteView SiteIdentity FailoverList FailoverCheck FailoverView Route`,
		access.Write: `UpdateTags KVWrite KVRoom KVProtect Register ServiceRegister ServiceDeregister ServiceMaintenance Undamp
			ExternalRegister ExternalDeregister ChangeExternal FailoverSet FailoverDelete
			RegisterCheck DeregisterCheck CheckUpdate RolloutStart RolloutUndo RolloutRepeat RolloutControl DeployAnnounce DeployLog DeployRetire ServiceUpdate ServiceUpdateFinish`,
	} {
		for name := range strings.FieldsSeq(names) {
			needs[name] = level
		}
	}
	for level := range access.Operate + 1 {
		session := reflect.ValueOf(new(Backend).As(access.Caller{Level: level}))
		for i := range session.NumMethod() {
			name := session.Type().Method(i).Name
			if got := denied(session.Method(i)); got != (level < cmp.Or(needs[name], access.Operate)) {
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

// denied calls an operation of a backend without parts, which panics if it reaches one.
func denied(operation reflect.Value) bool {
	defer func() { _ = recover() }()
	args := make([]reflect.Value, operation.Type().NumIn())
	for i := range args {
		args[i] = reflect.Zero(operation.Type().In(i))
	}
	call := operation.Call
	if operation.Type().IsVariadic() {
		call = operation.CallSlice
	}
	results := call(args)
	err, _ := results[len(results)-1].Interface().(error)
	return access.Denied(err)
}

// External services are entries of the whole cluster, unlike those of the agent.
func TestUnprivilegedCallerChangesNoExternalService(t *testing.T) {
	t.Parallel()
	session := reflect.ValueOf(new(Backend).As(access.Caller{Level: access.Write, Unprivileged: true}))
	for name, want := range map[string]bool{"ExternalRegister": true, "ExternalDeregister": true, "ChangeExternal": true, "ServiceRegister": false} {
		if got := denied(session.MethodByName(name)); got != want {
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
