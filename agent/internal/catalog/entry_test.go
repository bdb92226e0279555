package catalog

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/service"
)

// TestParseInstance: a hostile member cannot publish texts that would be dangerous in a configuration file or on a terminal.
func TestParseInstance(t *testing.T) {
	t.Parallel()
	good := service.Instance{
		ID: "web:1", Name: "web", Address: "10.0.0.1", Port: 80, Tags: []string{"v2"}, Meta: map[string]string{"a": "b"}, Weight: 100,
		Status: service.Critical, Since: time.Unix(1_800_000_000, 0).UTC(), Output: "check: refused",
	}
	parse := func(change func(*service.Instance)) (service.Instance, error) {
		i := good
		change(&i)
		value, err := json.Marshal(i)
		if err != nil {
			t.Fatal(err)
		}
		return parseInstance(i.ID, value)
	}
	if got, err := parse(func(*service.Instance) {}); err != nil || !reflect.DeepEqual(got, good) {
		t.Errorf("got %+v, %v, want %+v", got, err, good)
	}
	for name, change := range map[string]func(*service.Instance){
		"ID":      func(i *service.Instance) { i.ID = "../../etc" },
		"name":    func(i *service.Instance) { i.Name = "web\n  server evil 10.0.0.9" },
		"address": func(i *service.Instance) { i.Address = "10.0.0.1 check; del" },
		"tag":     func(i *service.Instance) { i.Tags = []string{"\x1b[31m"} },
		"meta":    func(i *service.Instance) { i.Meta = map[string]string{"a": "b\nc"} },
	} {
		if got, err := parse(change); err == nil {
			t.Errorf("%s: accepted %+v", name, got)
		}
	}
	if got, err := parse(func(i *service.Instance) { i.Status = "\x1b]0;title\x07" }); err != nil || got.Status != service.Critical {
		t.Errorf("an unknown status became %q, %v", got.Status, err)
	}
	got, err := parse(func(i *service.Instance) { i.Output = "\x1b[31m" + strings.Repeat("long\n", 10_000) })
	if err != nil || strings.ContainsAny(got.Output, "\x1b\n") || len(got.Output) > 1024 {
		t.Errorf("got an output of %d bytes, %v: %.40q", len(got.Output), err, got.Output)
	}
	for version, ok := range map[string]bool{"1": true, "2": false} {
		if _, err := parseInstance("web", []byte(`{"name":"web","status":"passing","format":`+version+`}`)); (err == nil) != ok {
			t.Errorf("format %s: got %v", version, err)
		}
	}
	if _, err := parseInstance("web", []byte("{")); err == nil {
		t.Error("damaged JSON is accepted")
	}
}

// TestParserEqualsParseInstance: sharing halves changes no result, also of entries in unusual forms.
func TestParserEqualsParseInstance(t *testing.T) {
	t.Parallel()
	definitions := []string{
		`{"id":"a","name":"web","port":80`, `{"id":"a","name":"web","tags":["x,"],"meta":{"k":"v","weight":"1"}`, `{"name":"no good\n"`,
		`{"format":2,"name":"web"`, `{"name":"web","drain":true`, `{"name":"web","status":"passing"`, `{"name":"web","meta":{"k":"v"`, `{`,
	}
	states := []string{
		`}`, `,"weight":100,"status":"passing"}`, `,"weight":0,"status":"odd","output":"\u001b,\"weight\":"}`, `,"weight":1,"name":"db"}`,
		`,"weight":1,"format":2}`, `,"weight":1,"resolved":["x"]}`, `,"weight":"1"}}`, `,"weight":1`, `,"weight":1,"weights":{"passing":2}}`,
	}
	var p Parser
	for _, id := range []string{"a", "a", "b", "bad\n"} {
		for _, defined := range definitions {
			for _, state := range states {
				want, wantErr := parseInstance(id, []byte(defined+state))
				if got, err := p.Parse(id, []byte(defined+state)); (err == nil) != (wantErr == nil) || err == nil && !got.Equal(want) {
					t.Errorf("%q, %s%s: got %+v, %v; want %+v, %v", id, defined, state, got, err, want, wantErr)
				}
			}
		}
	}
}

// TestRecordHasChecks: an entry carries the details, and releases without them read the rest.
func TestRecordHasChecks(t *testing.T) {
	t.Parallel()
	plain := service.Instance{ID: "a", Name: "web", Weight: 100, Status: service.Critical, Output: "x: down"}
	full := plain
	full.Detail = &service.Detail{
		TaggedAddresses: map[string]service.TaggedAddress{"weight": {Address: "grpc://h:1"}}, EnableTagOverride: true,
		Checks: []service.Check{{ID: "x", Name: "x"}, {Type: "ttl"}},
	}
	full.Results = &service.Results{Checks: []service.Result{{Status: service.Critical, Output: "down"}, {Status: service.Warning}}}
	value, err := Encode(full)
	if got, bad := new(Parser).Parse("a", value); err != nil || bad != nil || !reflect.DeepEqual(got, full) {
		t.Errorf("%s: got %+v, %v, %v", value, got, err, bad)
	}
}

func TestEntryKeepsTexts(t *testing.T) {
	t.Parallel()
	i := service.Instance{
		ID: "a", Name: "web", Weight: 100, Status: service.Passing,
		Tags: []string{"v2", "a\u00a0b"}, Meta: map[string]string{"k": "c\u200dd\u00a0"},
	}
	value, err := Encode(i)
	if err != nil || strings.Contains(string(value), `"exact"`) {
		t.Fatalf("got %s, %v", value, err)
	}

	// Version 0.11.0 writes this.
	const twice = `{"exact":{"tags":["v2","a\u00a0b"],"meta":{"k":"c\u200dd\u00a0"}},` +
		`"id":"a","name":"web","tags":["v2","a b"],"meta":{"k":"cd\u00a0"},"weight":100,"status":"passing"}`
	for _, text := range []string{string(value), twice} {
		if got, err := new(Parser).Parse("a", []byte(text)); err != nil || !got.Equal(i) {
			t.Errorf("%s: got %+v, %v", text, got, err)
		}
	}
	if _, err := new(Parser).Parse("a", []byte(`{"exact":{"tags":["a\nb"]},"name":"web","weight":1}`)); err == nil {
		t.Error("the exact texts are not validated")
	}
}
