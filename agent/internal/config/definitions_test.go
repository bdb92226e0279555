package config

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// TestConsulFiles reads a directory of files in Consul's format.
func TestConsulFiles(t *testing.T) {
	t.Parallel()
	c := Default()
	if err := Load(&c, filepath.Join("testdata", "consul.d")); err != nil {
		t.Fatal(err)
	}
	if warnings, err := c.Complete(); err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], "the token of a service") {
		t.Errorf("got %q, %v", warnings, err)
	}
	var got []string
	for _, s := range c.Services {
		line := fmt.Sprintf("%s %s:%d", s.ID, s.Name, s.Port)
		for _, check := range s.Checks {
			line += fmt.Sprintf(" %s=%s", check.ID, check.Type)
		}
		got = append(got, line)
	}
	for _, check := range c.Checks {
		got = append(got, fmt.Sprintf("%s (%s) %s", check.ID, check.ServiceID, check.Type))
	}
	want := `web web:8080 service:web=http
redis0 redis:6379 redis-port=tcp service:redis0:2=script
api-1 api:9001 service:api-1=grpc
api-2 api:9002 service:api-2:1=h2ping service:api-2:2=alias
postgres-main postgres:5432 service:postgres-main=script
mysql mysql:3306 service:mysql=tcp
dashboard dashboard:3000 service:dashboard=http
worker:host-1:1 worker:0 service:worker:host-1:1=ttl
dns dns:53 service:dns=udp
ntp ntp:123
mem-util () script
Disk usage / () script
web-ssl (web) tcp
web-batch (web) ttl
old (mysql) script`
	if got := strings.Join(got, "\n"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	script := c.Services[1].Checks[1]
	if want := "redis-cli info replication |\n  grep -q 'master_link_status:up'\n"; script.Args[2] != want {
		t.Errorf("heredoc: got %q, want %q", script.Args[2], want)
	}
	if want := "Page the database team.\n  Not at night.\n"; script.Notes != want {
		t.Errorf("indented heredoc: got %q, want %q", script.Notes, want)
	}
}

func TestDefinitionErrors(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ file, content, want string }{
		"field":              {"c.hcl", "service {\n name = \"web\"\n prot = 80\n}", `line 3: service "web": prot: unknown field`},
		"second service":     {"c.hcl", "service {\n name = \"a\"\n}\nservice {\n name = \"b\"\n port = -1\n}", `line 6: service "b": port: -1 is not a port from 0 to 65535`},
		"second check":       {"c.hcl", "service {\n name = \"a\"\n check {\n  ttl = \"1s\"\n }\n check {\n  ttl = \"1s\"\n  interval = \"1s\"\n }\n}", `line 8: service "a": check[1].interval: Interval and TTL cannot both be specified`},
		"missing field":      {"c.hcl", "service {\n name = \"a\"\n check {\n  tcp = \"a:1\"\n }\n}", `line 3: service "a": check: Interval must be > 0`},
		"alias and interval": {"c.hcl", "service {\n name = \"a\"\n check {\n  alias_service = \"b\"\n  interval = \"1s\"\n }\n}", `line 5: service "a": check.interval: Interval cannot be set for Alias checks`},
		"alias and ttl":      {"c.hcl", "service {\n name = \"a\"\n check {\n  alias_service = \"b\"\n  ttl = \"1s\"\n }\n}", `line 5: service "a": check.ttl: TTL must be not be set for Alias checks`},
		"no type":            {"c.json", "{\"service\": {\"name\": \"a\",\n\"check\": {\"notes\": \"x\"}}}", `line 2: service "a": check: TTL must be > 0 for TTL checks`},
		"thresholds":         {"c.json", "{\"service\": {\"name\": \"a\", \"check\": {\"ttl\": \"1s\",\n\"failures_before_critical\": 1,\n\"failures_before_warning\": 2}}}", `line 3: service "a": check.failures_before_warning: FailuresBeforeWarning can't be higher than FailuresBeforeCritical`},
		"no name":            {"c.json", "{\n\"service\": {\"port\": 80}}", `line 2: Missing service name`},
		"hcl list":           {"c.hcl", "services = [\n{ name = \"a\" },\n{ name = \"b\",\n port = \"80\" }]", `line 4: service "b": port: expected a number without quotes, got a string`},
		"json":               {"c.json", "{\"service\":\n {\"name\": \"a\",\n \"check\": {\"http\": \"http://a\",\n \"interval\": 1e10,\n\"x\": 1}}}", `line 5: service "a": check.x: unknown field`},
		"json list":          {"c.json", "{\"services\" : [\n{\"name\": \"a\"},\n{\"name\": \"b\",\n\"checks\": [{\"ttl\": \"1s\"},\n{\"ttl\": \"1s\",\n \"status\": \"ok\"}]}]}", `line 6: service "b": checks[1].status: "ok" is not one of`},
		"json twice":         {"c.json", "{\"service\": {\"name\": \"a\",\n\"check\": {\"ttl\": \"1s\"},\n\"check\": {\"ttl\": \"1s\"}}}", `line 3: "check" is given twice; put the values into a list`},
		"same ID":            {"c.hcl", "service {\n name = \"a\"\n}\nservice {\n name = \"a\"\n}", `line 4: there are two services with the ID "a"; give each instance its own 'id'`},
		"same check":         {"c.json", "{\"checks\": [{\"name\": \"a\", \"ttl\": \"1s\"},\n{\"name\": \"a\", \"ttl\": \"1s\"}]}", `line 2: there are two checks with the ID "a"`},
		"same check, other service": {"c.hcl", "service {\n name = \"a\"\n check {\n id = \"up\"\n ttl = \"1s\"\n }\n}\nservice {\n name = \"b\"\n check {\n id = \"up\"\n ttl = \"1s\"\n }\n}",
			`line 8: there are two checks with the ID "up"`},
		"seconds": {"c.hcl", "service {\n name = \"a\"\n check {\n  tcp = \"a:1\"\n  interval = 30\n }\n}",
			`line 5: service "a": check.interval: 30 would be nanoseconds; write a duration such as "10s"`},
		"no object":  {"c.json", "{\"services\": [{\"name\": \"a\"},\n\"web\"]}", "line 2: 'services' expected an object, got a string"},
		"node check": {"c.hcl", "check {\n ttl = \"1s\"\n}", "line 1: a check outside a service needs a name"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := write(t, tc.file, tc.content)
			c := Default()
			err := Load(&c, file)
			if want := fmt.Sprintf("error decoding '%s': %s", file, tc.want); err == nil || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("got  %v\nwant %s", err, want)
			}
			if len(c.Services)+len(c.Checks) > 0 {
				t.Error("the file changed the configuration")
			}
		})
	}
}

func TestDefinitionsOfSeveralFiles(t *testing.T) {
	t.Parallel()
	a := write(t, "a.json", `{"service": {"name": "a"}, "service": {"name": "b"}, "services": null}`)
	b := write(t, "b.hcl", "check {\n name = \"c\"\n ttl = \"1m\"\n service_id = \"web\"\n}")
	c, next := Default(), Default()
	if err := Load(&next, a, b); err != nil {
		t.Fatal(err)
	}
	if len(next.Services) != 2 || len(next.Checks) != 1 {
		t.Errorf("got %+v and %+v, want 2 services and 1 check", next.Services, next.Checks)
	}
	warnings, err := next.Complete()
	if want := `check "c" has no effect unless a service with the ID "web" is registered`; err != nil || !strings.Contains(strings.Join(warnings, "\n"), want) {
		t.Errorf("got the warnings %q, %v; want %s", warnings, err, want)
	}
	if got := c.Reload(next); len(got.Services) != 2 || len(got.Checks) != 1 || got.Checks[0].TTL != time.Minute {
		t.Errorf("a reload does not replace the definitions: %+v", got)
	}
}

// TestServicesPage reads the definitions of services in docs/reference/agent.
func TestServicesPage(t *testing.T) {
	t.Parallel()
	var text []byte
	for _, name := range []string{"services.md", "health-checks.md", "../concepts.md", "databases.md"} {
		content, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "reference", "agent", name))
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, content...)
	}
	examples := regexp.MustCompile("(?ms)^```(hcl|json)\n(.*?)^```").FindAllStringSubmatch(string(text), -1)
	if len(examples) < 3 {
		t.Errorf("got %d examples", len(examples))
	}
	for i, example := range examples {
		c := Default()
		if err := Load(&c, write(t, fmt.Sprint("c", i, ".", example[1]), example[2])); err != nil {
			t.Error(err)
		}
		if len(c.Services)+len(c.Checks) == 0 && !c.EnableScriptChecks {
			t.Errorf("example %d defines nothing", i+1)
		}
	}
}
