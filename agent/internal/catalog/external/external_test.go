package external

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

func defined(id, name, address string) *definition.Service {
	s := &definition.Service{ID: id, Name: name, Address: address}
	s.Complete()
	return s
}

func reported(id, serviceID string, status service.Status) []Check {
	return []Check{{Check: service.Check{ID: id}, Result: service.Result{Status: status, Output: strings.Repeat("é\n", 900)}, ServiceID: serviceID}}
}

// carryOut returns the affected services, and the node afterwards.
func carryOut(t *testing.T, store *kv.Store, req Request) string {
	t.Helper()
	change, err := req.Plan(store)
	if err != nil {
		return err.Error()
	}
	var writes []kv.Write
	for _, w := range change.Writes {
		if !w.Prefix {
			writes = append(writes, kv.Write{Key: w.Key, Value: w.Value, Delete: w.Delete})
			continue
		}
		store.Each(w.Key, "", func(e *kv.Entry) bool {
			writes = append(writes, kv.Write{Key: e.Key, Delete: true})
			return true
		})
	}
	if _, err := store.Write(time.Now(), writes...); err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("%q", change.Services)
	if m := newPlanner(store, change.Node).records.Member(change.Node); m != nil {
		text += fmt.Sprint(" ", m.External.Address, " ", m.Tags)
		for _, i := range m.Registered {
			text += fmt.Sprintf(" %s@%s=%s", i.ID, i.Address, i.Status)
		}
	}
	return text
}

func TestChanges(t *testing.T) {
	t.Parallel()
	store := kv.New(kv.Config{Writer: "a", Limit: 1 << 20})
	host := &Node{Address: "10.0.0.1", Meta: map[string]string{"role": "db", "dns": "53", "zone": "a"}}
	for n, step := range []struct {
		req  Request
		want string
	}{
		{Registration{Name: "x", Node: host, Service: defined("a", "db", "")}, `["db"] 10.0.0.1 map[zone:a] a@=passing`},
		{Registration{Name: "x", Node: host, Service: defined("b", "mq", ""), Checks: reported("c", "b", "")}, `["mq"] 10.0.0.1 map[zone:a] a@=passing b@=critical`},
		{Registration{Name: "x", Node: &Node{}, KeepNode: true, Checks: reported("c", "b", "passing")}, `["mq"] 10.0.0.1 map[zone:a] a@=passing b@=passing`},
		{Registration{Name: "x", Checks: reported("disk", "", "warning")}, `["db" "mq"] 10.0.0.1 map[zone:a] a@=warning b@=warning`},
		{Registration{Name: "x", Node: &Node{Address: "x.example"}}, `["db" "mq"] x.example map[] a@x.example=warning b@x.example=warning`},
		{Deregistration{Name: "x", CheckID: "disk"}, `["db" "mq"] x.example map[] a@x.example=passing b@x.example=passing`},
		{Registration{Name: "x", Service: defined("b", "other", "::1"), Checks: reported("c", "b", "critical")}, `["mq" "other"] x.example map[] a@x.example=passing b@::1=critical`},
		{Deregistration{Name: "x", ServiceID: "b"}, `["other"] x.example map[] a@x.example=passing`},
		{Registration{Name: "x", Service: defined("b", "mq", "")}, `["mq"] x.example map[] a@x.example=passing b@x.example=passing`},
		{Registration{Name: "xy", Service: defined("a", "db", "10.0.0.2")}, `["db"] 10.0.0.2 map[] a@10.0.0.2=passing`},
		{Registration{Name: "XY", Node: host, KeepNode: true, Service: defined("b", "mq", "::1")}, `["mq"] 10.0.0.2 map[] a@10.0.0.2=passing b@::1=passing`},
		{Deregistration{Name: "xY", ServiceID: "b", MustExist: true}, `["mq"] 10.0.0.2 map[] a@10.0.0.2=passing`},
		{Deregistration{Name: "xy", ServiceID: "b", MustExist: true}, "cannot find b on the external node xy" + listHint},
		{Deregistration{Name: "X"}, `["db" "mq"]`},
		{Deregistration{Name: "x", MustExist: true}, "cannot find the external node x" + listHint},
		{Deregistration{Name: "x"}, `[""]`},
		{Deregistration{Name: "xy", ServiceID: "unknown"}, `[""] 10.0.0.2 map[] a@10.0.0.2=passing`},
		{Deregistration{Name: "xy", ServiceID: "a"}, `["db"]`},
	} {
		if got := carryOut(t, store, step.req); got != step.want {
			t.Fatalf("step %d: got %s, want %s", n, got, step.want)
		}
	}
	checked := defined("a", "db", "10.0.0.1")
	checked.Checks = []definition.Check{{TTL: time.Hour}}
	for want, req := range map[string]Request{
		"Must provide node":        Deregistration{},
		"must have up to 128":      Deregistration{Name: "a/b"},
		"Must provide address":     Registration{Name: "x", Node: &Node{}},
		"not an IP address":        Registration{Name: "x", Node: &Node{Address: "a\nb"}},
		"is not a UUID":            Registration{Name: "x", Node: &Node{ID: "1", Address: "a"}},
		"needs an address":         Registration{Name: "x", Service: defined("a", "db", "")},
		"no agent runs checks":     Registration{Name: "x", Service: checked},
		"no external node":         Registration{Name: "x", Checks: reported("c", "", "")},
		`Unknown service "b"`:      Registration{Name: "x", Node: host, Checks: reported("c", "b", "")},
		"needs an ID or a name":    Registration{Name: "x", Node: host, Checks: reported("", "", "")},
		"must be passing, warning": Registration{Name: "x", Node: host, Checks: reported("c", "", "maintenance")},
	} {
		if got := carryOut(t, store, req); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// TestSavedEntries has the stored format.
func TestSavedEntries(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"x/node", `{"id":"01234567-89ab-cdef-0123-456789abcdef","address":"a.example","tagged_addresses":{"wan":"::1"},"meta":{"a":"b"}}`, "<nil>"},
		{"x/service/a", `{"id":"a","name":"db","port":1,"weights":{"passing":1,"warning":1}}`, "<nil>"},
		{"x/check/c", `{"id":"c","name":"n","status":"warning","output":"o","service_id":"a"}`, "<nil>"},
		{"x/node", `{"format":2,"address":"a"}`, "format"},
		{"x/node", `{"address":"a","meta":{"a":"b\u200dc"}}`, "cannot be printed"},
		{"x/service/a", `{"id":"a","name":"db","tags":["a\u200db"],"weights":{"passing":1}}`, "<nil>"},
		{"x/node", `null`, "Must provide address"},
		{"x/service/a", `{"name":"db","tags":["a\nb"],"weights":{"passing":1}}`, "cannot be printed"},
		{"x/check/c", `{"status":"passing","output":"\u001b"}`, "must be printable"},
		{"x/other", `{}`, "the key must end with"},
	} {
		if got := fmt.Sprint(Validate(Prefix+c[0], []byte(c[1]))); !strings.Contains(got, c[2]) {
			t.Errorf("%s: got %s, want %s", c[1], got, c[2])
		}
	}
}

func TestStoredName(t *testing.T) {
	t.Parallel()
	store := kv.New(kv.Config{Writer: "a", Limit: 1 << 20})
	for _, name := range []string{"Web-1", "weB-10", "DB", "db", "dB", "Gone", "gonE"} {
		if _, err := store.Write(time.Now(), kv.Write{Key: key(name, kindNode, ""), Value: []byte("{}")}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := store.Write(time.Now(), kv.Write{Key: key("Gone", kindNode, ""), Delete: true}); err != nil {
		t.Fatal(err)
	}

	for name, want := range map[string]string{
		"web-1": "Web-1", "WEB-10": "weB-10", "web": "web", "web-100": "web-100",
		"db": "db", "Db": "DB", "Gone": "gonE", "": "", "\xff": "\xff",
	} {
		if got := storedName(store, name); got != want {
			t.Errorf("%q is stored as %q, want %q", name, got, want)
		}
	}
}
