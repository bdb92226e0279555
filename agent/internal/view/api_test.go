package view

import (
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/service"
)

// TestAPI: no field of a member or mark is lost on the way to another process.
func TestAPI(t *testing.T) {
	t.Parallel()
	want := &Member{
		Name: "a", Addr: netip.MustParseAddr("10.0.0.1"), Port: 1, Tags: map[string]string{"k": "v"}, Status: StatusFailed, External: &External{}, Site: "us",
		Registered: []service.Instance{{ID: "web"}}, ProtocolMin: 1, ProtocolMax: 2, ProtocolCur: 3, DelegateMin: 4, DelegateMax: 5, DelegateCur: 6,
	}
	mark := Mark{Since: time.Unix(1, 0), Reason: "flapping", Suppressed: true, Held: true, Down: "web", Until: time.Unix(2, 0)}
	for _, v := range []reflect.Value{reflect.ValueOf(*want), reflect.ValueOf(mark)} {
		for i := range v.NumField() {
			if v.Field(i).IsZero() && v.Type().Field(i).IsExported() && !slices.Contains([]string{"Own", "Reached"}, v.Type().Field(i).Name) { // stay in the agent
				t.Errorf("the test leaves out %s.%s", v.Type(), v.Type().Field(i).Name)
			}
		}
	}
	m := ToAPI(want, mark)
	got, gotMark := FromAPI(&m)
	if !reflect.DeepEqual(got, want) || gotMark != mark || !got.Equal(want) {
		t.Errorf("got %+v %+v, want %+v %+v", got, gotMark, want, mark)
	}
}

func TestHoldsOfOtherReaders(t *testing.T) {
	t.Parallel()
	m := &Member{Status: StatusFailed, Registered: []service.Instance{{ID: "a", Name: "a"}, {ID: "b", Name: "b"}, {ID: "c", Name: "c"}}}
	mark := Mark{Held: true, Reached: "a", Down: "b"}
	if got := ToAPI(m.Only(func(name string) bool { return name != "b" }), mark).Down; got != nil {
		t.Errorf("a scope without b gets %q", got)
	}
	if got := mark.Exported(m); !got.Held || !slices.Equal(got.Down.List(), []string{"b", "c"}) {
		t.Errorf("other sites get %+v, want only a", got)
	}
	if got := (Mark{Held: true}).Exported(m); got.Held {
		t.Error("other sites get a member that is held without evidence")
	}
}

func TestEmptyFieldsStayEmptyOverRPC(t *testing.T) {
	t.Parallel()
	for status := StatusAlive; status <= StatusFailed; status++ {
		m := ToAPI(&Member{Status: status}, Mark{})
		got, mark := FromAPI(&m)
		if !reflect.DeepEqual(got, &Member{Status: status, Tags: map[string]string{}}) || mark != (Mark{}) {
			t.Errorf("%v: got %+v, %+v", status, got, mark)
		}
	}
}

// A reader would keep a member whose change is not found.
func TestEachChangeOfAMemberIsFound(t *testing.T) {
	t.Parallel()
	pair := map[string]string{"k": "v"}
	members := []Member{
		{}, {Name: "a"}, {Addr: netip.IPv6Loopback()}, {Port: 1}, {Site: "us"}, {Status: StatusAlive},
		{Tags: pair}, {Registered: []service.Instance{{}}},
		{ProtocolMin: 1}, {ProtocolMax: 1}, {ProtocolCur: 1}, {DelegateMin: 1}, {DelegateMax: 1}, {DelegateCur: 1},
		{External: &External{}}, {External: &External{ID: "a"}}, {External: &External{Address: "a"}},
		{External: &External{TaggedAddresses: pair}}, {External: &External{Meta: pair}},
		{External: &External{Definitions: pair}},
		{Own: &service.Instance{}}, {Own: &service.Instance{Drain: true}},
	}
	for i, a := range members {
		for j, b := range members {
			if same := a.Equal(&b) && a.SameChecks(&b); same != (i == j) {
				t.Errorf("%+v and %+v: got %t", a, b, same)
			}
		}
	}
}
