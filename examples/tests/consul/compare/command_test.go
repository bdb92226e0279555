package compare

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestConsulCommand uses all commands of consul that need no leader or server.
func TestConsulCommand(t *testing.T) {
	t.Parallel()
	program(t, "consul")
	a, b, c := startGossip(t, "n1", newHost(), ""), startGossip(t, "n2", newHost(), ""), startGossip(t, "n3", newHost(), "")
	// consul runs a command, with flags and arguments after the --, until its output matches.
	consul := func(at *agent, line, want string) {
		t.Helper()
		name, rest, _ := strings.Cut(line, " -- ")
		args := slices.Concat(strings.Fields(name), []string{"-http-addr=" + at.http}, strings.Fields(rest))
		var out []byte
		var err error
		if !within(patience, func() bool {
			out, err = command(t, "consul", args...).CombinedOutput()
			return err != nil || regexp.MustCompile(want).Match(out)
		}) || err != nil {
			t.Fatalf("consul %s: %v, want %q in:\n%s", line, err, want, out)
		}
	}
	file := func(name, content string) string {
		path := filepath.Join(t.TempDir(), name)
		must(t, os.WriteFile(path, []byte(content), 0o600))
		return path
	}
	web := file("web.hcl", `service { name = "web" port = 80 tags = ["v1"] check { ttl = "1h" status = "passing" } }`)
	for _, step := range [][2]string{
		{"join -- " + b.host + " " + c.host, "contacting 2 nodes"},
		{"members", `(?s)n1 .* alive.*n2 .* alive.*n3 .* alive`},
		{"members -- -detailed", `n2 .* alive`},
		{"info", `members = 3`},
		{"services register -- " + web, "Registered service: web"},
		{"services register -- -name=db -id=db@1 -port=5432 -meta=a=b", "Registered service: db"},
		{"catalog datacenters", "^dc1\n$"},
		{"catalog services -- -tags", `db\s+web\s+v1`},
		{"catalog services -- -node=n1", "^db\nweb\n$"},
		{"catalog nodes -- -detailed", `(?s)n1 .*n2 .*n3 `},
		{"catalog nodes -- -service=WEB", `DC\nn1 .*\n$`},
		{"maint -- -enable -reason=kernel", "Node maintenance is now enabled"},
		{"maint -- -enable -service=web -reason=move", "Service maintenance is now enabled"},
		{"maint", `Name:\s+n1\s+Reason: kernel`},
		{"maint", `ID:\s+web\s+Reason: move`},
		{"maint -- -disable", "disabled"},
		{"maint -- -disable -service=web", "disabled"},
		{"maint", "^$"},
		{"services deregister -- -id=db@1", "Deregistered service: db@1"},
		{"kv put -- -flags=7 app/a one", "Success"},
		{"kv get -- app/a", "^one\n$"},
		{"kv get -- -detailed app/a", `Flags\s+7`},
		{"kv import -- @" + file("kv.json", `[{"key": "app/b/c", "flags": 0, "value": "dHdv"}]`), "Imported: app/b/c"},
		{"kv get -- -keys app/", "^app/a\napp/b/\n$"},
		{"kv get -- -recurse app", "^app/a:one\napp/b/c:two\n$"},
		{"kv export -- app/b", `"value": "dHdv"`},
		{"watch -- -type=key -key=app/a", `"Value": "b25l"`},
		{"watch -- -type=keyprefix -prefix=app/b", `"Key": "app/b/c"`},
		{"watch -- -type=services", `"web"`},
		{"watch -- -type=nodes", `"Node": "n3"`},
		{"watch -- -type=service -service=web -passingonly=true", `"CheckID": "service:web"`},
		{"watch -- -type=checks -state=passing", `"Type": "ttl"`},
		{"kv delete -- -recurse app", "Success"},
		{"event -- -name=deploy v2", "Event ID: "},
		{"watch -- -type=event -name=deploy", `"Payload": "djI="`},
	} {
		consul(a, step[0], step[1])
	}
	until(t, "consul rtt", func() bool { return command(t, "consul", "rtt", "-http-addr="+a.http, "n1", "n2").Run() == nil })

	must(t, os.WriteFile(a.config, []byte(`service { name = "added" }`), 0o600))
	consul(a, "reload", "Configuration reload triggered")
	consul(b, "catalog services", "^added\nweb\n$")
	must(t, os.WriteFile(a.config, []byte(`service {`), 0o600))
	if out, err := command(t, "consul", "reload", "-http-addr="+a.http).CombinedOutput(); err == nil || !strings.Contains(string(out), "agent.hcl") {
		t.Errorf("consul reload with a broken file: %v, %s", err, out)
	}

	consul(b, "leave", "Graceful leave complete")
	until(t, "the end of n2", b.Ended)
	consul(a, "members", `n2 .* left`)
	if c.Ended() {
		t.Fatal("n3 has ended before it was killed")
	}
	c.Kill()
	consul(a, "members", `n3 .* failed`)
	consul(a, "force-leave -- n3", "^$")
	consul(a, "members", `n3 .* left`)
}

// TestIDsStayText registers IDs and meta that have a meaning in the formats that show them.
func TestIDsStayText(t *testing.T) {
	t.Parallel()
	a := startGossip(t, "n1", newHost(), "")
	const id = `x"} 1 \ # [ERR] <b>; $(y) 订单`
	a.put(t, "agent/service/register", text(object{
		"ID": id, "Name": "web", "Port": 80, "Meta": object{"m": "evil\t\u00a0\" IN A"}, "Check": object{"TTL": "1h"},
	}))
	a.put(t, "agent/check/pass/"+escape("service:"+id), "")
	a.await(t, "/metrics", `service="web"`)
	sample := regexp.MustCompile(`^(#.*|\w+(\{(\w+="([^"\\]|\\.)*",?)*\})? [-+.\w]+)\n$`)
	for line := range strings.Lines(a.send(t.Context(), "GET", "/metrics", "").body) {
		if !sample.MatchString(line) {
			t.Errorf("the metrics have the line %q", line)
		}
	}
	for _, path := range []string{"gossip/view", "gossip/targets?service=web", "health/service/web"} {
		a.await(t, path, `x\"} 1 \\ # [ERR] `)
		if _, isJSON := decode(a.send(t.Context(), "GET", path, "").body); !isJSON {
			t.Errorf("%s is no JSON", path)
		}
	}
	for _, zone := range []string{"gossip.", "consul."} {
		var r reply
		until(t, "the SRV record", func() bool { r = a.ask(t.Context(), "web.service."+zone, "SRV"); return r.body != "" })
		if !regexp.MustCompile(`^SRV \d+ \d+ 80 n1\.node\.(dc1\.)?` + zone + ` = A [\d.]+$`).MatchString(r.body) {
			t.Errorf("the zone %s has %q", zone, r.body)
		}
	}
	until(t, "the quoted ID in the log", func() bool { return strings.Contains(a.Log(), `x\"} 1 \`) })
	if strings.Contains(a.Log(), `x"}`) {
		t.Errorf("the log has the ID without quotes:\n%s", a.Log())
	}
}
