package definition_test

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

func object(t testing.TB, text string) map[string]any {
	t.Helper()
	var o map[string]any
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return o
}

// full has every field of a service, and a check of each type.
const full = `{
	"id": "web:1", "name": "web", "tags": ["b", "traefik.http.routers.web.rule=Host(` + "`example.com`" + `)"], "address": "10.0.0.1", "port": 8080,
	"tagged_addresses": {"wan": {"address": "192.0.2.1", "port": 80}}, "meta": {"version": "2"},
	"weights": {"passing": 10}, "enable_tag_override": true, "token": "secret", "kind": "", "connect": null,
	"check": {"http": "https://localhost/health", "method": "POST", "header": {"Host": ["web"], "X": ["a", "b"]}, "body": "{}",
		"disable_redirects": true, "tls_server_name": "web", "tls_skip_verify": true, "interval": "10s", "timeout": "1s", "notes": "a\nb",
		"success_before_passing": 2, "failures_before_warning": 1, "failures_before_critical": 3, "status": "passing",
		"deregister_critical_service_after": "90m", "output_max_size": 100},
	"checks": [
		{"tcp": "localhost:80", "interval": "10ms", "tcp_use_tls": true},
		{"udp": "localhost:53", "interval": "1m"},
		{"grpc": "[::1]:9000/web.Service", "interval": "10s", "grpc_use_tls": true, "id": "grpc", "name": "RPC"},
		{"h2ping": "localhost:443", "interval": "10s", "h2ping_use_tls": false},
		{"ttl": "30s"},
		{"args": ["/bin/check", "-v"], "interval": "10s"},
		{"alias_service": "db"}
	]
}`

func TestServiceFromObject(t *testing.T) {
	t.Parallel()
	got, err := definition.ServiceFromObject(object(t, full), true)
	if err != nil {
		t.Fatal(err)
	}
	check := func(id string, c definition.Check) definition.Check {
		c.ID, c.ServiceID, c.OutputMaxSize = id, "web:1", 4096
		if c.Name == "" {
			c.Name = "Service 'web' check"
		}
		if c.Status == "" {
			c.Status = service.Critical
		}
		c.H2PingUseTLS = c.Type != "h2ping"
		return c
	}
	first := check("service:web:1:1", definition.Check{
		Type: "http", HTTP: "https://localhost/health", Method: "POST", Header: map[string][]string{"Host": {"web"}, "X": {"a", "b"}}, Body: "{}",
		DisableRedirects: true, TLSServerName: "web", TLSSkipVerify: true, Interval: 10 * time.Second, Timeout: time.Second, Notes: "a\nb",
		SuccessBeforePassing: 2, FailuresBeforeWarning: 1, FailuresBeforeCritical: 3, Status: "passing",
		DeregisterCriticalServiceAfter: 90 * time.Minute,
	})
	first.OutputMaxSize = 100
	want := definition.Service{
		ID: "web:1", Name: "web", Tags: []string{"b", "traefik.http.routers.web.rule=Host(`example.com`)"}, Address: "10.0.0.1", Port: 8080,
		TaggedAddresses: map[string]definition.Address{"wan": {Address: "192.0.2.1", Port: 80}}, Meta: map[string]string{"version": "2"},
		Weights: definition.Weights{Passing: 10, Warning: 1}, EnableTagOverride: true,
		Checks: []definition.Check{
			first,
			check("service:web:1:2", definition.Check{Type: "tcp", TCP: "localhost:80", TCPUseTLS: true, Interval: time.Second, Timeout: 10 * time.Second}),
			check("service:web:1:3", definition.Check{Type: "udp", UDP: "localhost:53", Interval: time.Minute, Timeout: 30 * time.Second}),
			check("grpc", definition.Check{Name: "RPC", Type: "grpc", GRPC: "[::1]:9000/web.Service", GRPCUseTLS: true, Interval: 10 * time.Second, Timeout: 10 * time.Second}),
			check("service:web:1:5", definition.Check{Type: "h2ping", H2Ping: "localhost:443", Interval: 10 * time.Second, Timeout: 10 * time.Second}),
			check("service:web:1:6", definition.Check{Type: "ttl", TTL: 30 * time.Second}),
			check("service:web:1:7", definition.Check{Type: "script", Args: []string{"/bin/check", "-v"}, Interval: 10 * time.Second, Timeout: 30 * time.Second}),
			check("service:web:1:8", definition.Check{Type: "alias", AliasService: "db"}),
		},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	if !got.HasScript() {
		t.Error("the script check is not reported")
	}
}

// TestSpellings has the names that clients and files use for the same fields.
func TestSpellings(t *testing.T) {
	t.Parallel()
	want, err := definition.ServiceFromObject(object(t, `{"id": "a", "name": "web", "enable_tag_override": true,
		"check": {"id": "c", "args": ["x"], "interval": "10s", "deregister_critical_service_after": "1m", "tls_skip_verify": true}}`), true)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{
		`{"ID": "a", "Name": "web", "EnableTagOverride": true, "Check": {"CheckID": "c", "ScriptArgs": ["x"], "Interval": 10000000000,
			"DeregisterCriticalServiceAfter": "1m0s", "TLSSkipVerify": true}}`,
		`{"Id": "a", "NAME": "web", "enabletagoverride": true, "checks": [{"check_id": "c", "script_args": ["x"], "interval": "10000ms",
			"deregistercriticalserviceafter": "60s", "tlsskipverify": true, "token": "t"}]}`,
	} {
		got, err := definition.ServiceFromObject(object(t, text), true)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\ngot  %+v, %v\nwant %+v", text, got, err, want)
		}
	}
}

func TestJSON(t *testing.T) {
	t.Parallel()
	for _, text := range []string{full, `{"name": "web"}`, `{"name": "a", "tags": [], "meta": {}, "weights": {"passing": 1, "warning": 0}, "check": {"http": "http://a", "header": {"X": []}, "interval": "1s"}}`} {
		want, err := definition.ServiceFromObject(object(t, text), true)
		if err != nil {
			t.Fatal(err)
		}
		encoded, err := json.Marshal(want)
		if err != nil {
			t.Fatal(err)
		}
		var got definition.Service
		if err := json.Unmarshal(encoded, &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("json: got %+v, %v\nwant %+v", got, err, want)
		}
		if got, err = definition.ServiceFromObject(object(t, string(encoded)), true); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("ServiceFromObject: got %+v, %v\nwant %+v", got, err, want)
		}
	}
}

func TestMistakes(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ text, path, want string }{
		{`{}`, "", "Missing service name"},
		{`{"name": 1}`, "name", "expected a string, got a number"},
		{`{"name": "web", "prot": 80}`, "prot", "unknown field"},
		{`{"name": "web", "Id": "a", "ID": "b"}`, "Id", `given twice, also as "ID"`},
		{`{"name": "web", "port": -1}`, "port", "-1 is not a port from 0 to 65535"},
		{`{"name": "web", "port": 65536}`, "port", "65536 is not a port"},
		{`{"name": "web", "port": 1e300}`, "port", "is not a port"},
		{`{"name": "web", "port": 80.5}`, "port", "80.5 is not a port"},
		{`{"name": "web", "port": "80"}`, "port", "expected a number without quotes, got a string"},
		{`{"name": "web", "tags": "eu"}`, "tags", "expected a list of strings, got a string"},
		{`{"name": "web", "tags": ["eu", 1]}`, "tags[1]", "expected a string, got a number"},
		{`{"name": "web", "Tags": ["a\nserver evil"]}`, "Tags", "tag 1: "},
		{`{"name": "web", "Address": "0.0.0.0"}`, "Address", "not an address that clients can connect to"},
		{`{"name": "web", "address": "::"}`, "address", "not an address"},
		{`{"name": "web", "address": "a b"}`, "address", "not an IP address or host name"},
		{`{"name": "web", "tagged_addresses": {"wan": {"address": "a\nb"}}}`, "tagged_addresses", "cannot be printed"},
		{`{"name": "web", "tagged_addresses": {"wan": "a"}}`, "tagged_addresses.wan", "expected an object, got a string"},
		{`{"name": "web", "port": 1, "socket_path": "/run/web"}`, "socket_path", "not allowed together"},
		{`{"name": "web", "weights": {"passing": 0}}`, "weights", "passing must be from 1"},
		{`{"name": "web", "meta": {"a b": "c"}}`, "meta", `key "a b"`},
		{`{"name": "web", "meta": {"consul-x": "c"}}`, "meta", "reserved"},
		{`{"name": "web", "meta": {"a": 1}}`, "meta.a", "expected a string, got a number"},
		{`{"name": "web", "connect": {"native": true}}`, "connect", "service mesh is not supported"},
		{`{"name": "web", "check": {"http": "http://a", "interval": "10"}}`, "check.interval", `"10" is not a duration such as "10s"`},
		{`{"name": "web", "check": {"http": "http://a", "interval": true}}`, "check.interval", "expected a duration"},
		{`{"name": "web", "checks": [{"ttl": "1s"}, {"tcp": "a:1"}]}`, "checks[1]", "Interval must be > 0 for Script, HTTP, H2PING, TCP, UDP or OSService checks"},
		{`{"name": "web", "check": {"Interval": "1s", "ttl": "1s"}}`, "check.Interval", "Interval and TTL cannot both be specified"},
		{`{"name": "web", "check": {"interval": "1s"}}`, "check", "TTL must be > 0 for TTL checks"},
		{`{"name": "web", "check": {"alias_service": "b", "interval": "1s"}}`, "check.interval", "Interval cannot be set for Alias checks"},
		{`{"name": "web", "check": {"alias_service": "b", "ttl": "1s"}}`, "check.ttl", "TTL must be not be set for Alias checks"},
		{`{"name": "web", "check": {"alias_service": "web"}}`, "check.alias_service", "alias of itself"},
		{`{"name": "web", "check": {"alias_node": "n"}}`, "check.alias_node", "not supported"},
		{`{"name": "web", "check": {"ttl": "1s", "failures_before_warning": 2, "failures_before_critical": 1}}`, "check.failures_before_warning", "FailuresBeforeWarning can't be higher than FailuresBeforeCritical"},
		{`{"name": "web", "check": {"ttl": "1s", "timeout": "-1s"}}`, "check.timeout", "must not be negative"},
		{`{"name": "web", "check": {"ttl": "-1s"}}`, "check.ttl", "TTL must be > 0"},
		{`{"name": "web", "check": {"ttl": "1s", "status": "maintenance"}}`, "check.status", "not one of passing, warning, critical"},
		{`{"name": "web", "check": {"ttl": "1s", "service_id": "db"}}`, "check.service_id", `belongs to service "web"`},
		{`{"name": "web", "checks": [{"ttl": "1s", "id": "a"}, {"ttl": "1s", "id": "a"}]}`, "checks[1].id", `two checks have the ID "a"`},
		{`{"name": "web", "check": {"http": "localhost:80", "interval": "1s"}}`, "check.http", "expected a URL"},
		{`{"name": "web", "check": {"http": "http://a", "method": "GET /", "interval": "1s"}}`, "check.method", "HTTP method"},
		{`{"name": "web", "check": {"http": "http://a", "header": {"X": ["a\r\nY: b"]}, "interval": "1s"}}`, "check.header", "not a valid HTTP header"},
		{`{"name": "web", "check": {"http": "http://a", "header": {"X": "a"}, "interval": "1s"}}`, "check.header.X", "expected a list of strings"},
		{`{"name": "web", "check": {"tcp": "localhost", "interval": "1s"}}`, "check.tcp", "is not HOST:PORT"},
		{`{"name": "web", "check": {"docker_container_id": "a", "args": ["b"], "interval": "1s"}}`, "check.docker_container_id", "not supported"},
		{`{"name": "web", "check": {"os_service": "a", "interval": "1s"}}`, "check.os_service", "not supported"},
		{`{"name": "web", "check": {"script": "a", "interval": "1s"}}`, "check.script", `write args = ["sh", "-c", "COMMAND"]`},
		{`{"name": "web", "check": "http://a"}`, "check", "expected an object, got a string"},
	} {
		_, err := definition.ServiceFromObject(object(t, tt.text), true)
		mistake := (*definition.FieldError)(nil)
		if !errors.As(err, &mistake) || mistake.Path != tt.path || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %q at %q", tt.text, err, tt.want, tt.path)
		}
	}
}

// TestNames has names that would be dangerous in a file name, key, DNS name, configuration file or
// terminal.
func TestNames(t *testing.T) {
	t.Parallel()
	for _, id := range []string{"a/b", `a\b`, "a b", "a;b", "a{b", "a%b", "é", "a@b#[订单]"} {
		if err := (definition.Service{Name: id, ID: "ok", Weights: definition.Weights{Passing: 1}}).Validate(); err == nil {
			t.Errorf("the name %q is accepted", id)
		}
		if err := (definition.Service{Name: "ok", ID: id, Weights: definition.Weights{Passing: 1}}).Validate(); err != nil {
			t.Errorf("the ID %q is rejected: %v", id, err)
		}
	}
	for _, name := range []string{"", ".", "..", "../a", "-x", "a\nb", "a\tb", "a\x1b[31m", "a\u202eb", "a\xff", "a\x00", strings.Repeat("a", 201)} {
		if err := (definition.Service{Name: name, ID: "ok", Weights: definition.Weights{Passing: 1}}).Validate(); err == nil {
			t.Errorf("the name %q is accepted", name)
		}
		if err := (definition.Service{Name: "ok", ID: name, Weights: definition.Weights{Passing: 1}}).Validate(); err == nil {
			t.Errorf("the ID %q is accepted", name)
		}
	}
	for _, name := range []string{"web", "my_app", "web.v2", "host:web-1:8080", "_nomad-task-1234-group-web"} {
		if err := (definition.Service{Name: name, ID: name, Weights: definition.Weights{Passing: 1}}).Validate(); err != nil {
			t.Errorf("the name %q is rejected: %v", name, err)
		}
	}
}

func TestCheckFromObject(t *testing.T) {
	t.Parallel()
	c, err := definition.CheckFromObject(object(t, `{"name": "Disk usage /", "args": ["df"], "interval": "1m", "later": null}`), false)
	if err != nil || c.ID != "Disk usage /" || c.ServiceID != "" || c.Type != "script" || c.Status != service.Critical {
		t.Errorf("got %+v, %v", c, err)
	}
	for text, want := range map[string]string{
		`{"ttl": "1s"}`:                          "needs a name",
		`{"name": "a", "ttl": "1s", "later": 1}`: "later: unknown field",
		`{"name": "a", "ttl": "1s", "deregister_critical_service_after": "1m"}`: "only checks of a service",
		`{"name": "a", "ttl": "1s", "service_id": "a\nb"}`:                      "service_id: ",
	} {
		if _, err := definition.CheckFromObject(object(t, text), true); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func FuzzServiceFromObject(f *testing.F) {
	f.Add([]byte(full))
	f.Fuzz(func(t *testing.T, text []byte) {
		var o map[string]any
		if json.Unmarshal(text, &o) != nil {
			return
		}
		want, err := definition.ServiceFromObject(o, false)
		if err != nil {
			return
		}
		encoded, err := json.Marshal(want)
		if err != nil {
			t.Fatal(err)
		}
		var got definition.Service
		if err := json.Unmarshal(encoded, &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, %v\nwant %+v", got, err, want)
		}
	})
}

func FuzzCheckFromObject(f *testing.F) {
	f.Add([]byte(`{"name": "disk", "args": ["df"], "interval": "1m", "timeout": "5s", "status": "passing"}`))
	f.Add([]byte(`{"id": "api", "name": "a", "http": "http://localhost/", "header": {"A": ["b"]}, "interval": "1s", "service_id": "web"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var o map[string]any
		if json.Unmarshal(text, &o) != nil {
			return
		}
		want, err := definition.CheckFromObject(o, false)
		if err != nil {
			return
		}
		encoded, err := json.Marshal(want)
		if err != nil {
			t.Fatal(err)
		}
		var got definition.Check
		if err := json.Unmarshal(encoded, &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, %v\nwant %+v", got, err, want)
		}
	})
}
