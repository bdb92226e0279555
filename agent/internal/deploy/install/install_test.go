package install

import (
	"reflect"
	"strings"
	"testing"
)

func TestServerText(t *testing.T) {
	t.Parallel()
	for want, s := range map[string]Spec{
		`-compose "/a b"`:                  {Compose: "/a b"},
		`-run "/a"`:                        {Program: "/a"},
		`-run "/a" -unit "jobs@1.service"`: {Program: "/a", Units: []string{"jobs@1.service"}},
		`-compose "/a" -override "/c -run " -override "/b"`: {Compose: "/a", Overrides: []string{"/c -run ", "/b"}},
	} {
		s.Service, s.Port = "web", 80
		text := s.ServerText("/usr/bin/gossip")
		if !strings.HasSuffix(text, "User=root\nExecStart=\"/usr/bin/gossip\" service install web -port 80 "+want+"\nStandardInput=socket\nStandardError=journal\n") {
			t.Errorf("want %s in\n%s", want, text)
		}
		if got, ok := ParseServer(text); !ok || !reflect.DeepEqual(got, s) {
			t.Errorf("got %+v, want %+v", got, s)
		}
		if _, ok := ParseServer(strings.Replace(text, "\"\n", "\" -later \"x\"\n", 1)); ok {
			t.Errorf("%s: an unknown option is accepted", want)
		}
	}
}

func TestServiceUnit(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"web": "web.service", "web.service": "web.service", "php8.2-fpm": "php8.2-fpm.service", "jobs@1": "jobs@1.service",
		"jobs@": "", "jobs@.service": "", "jobs*": "", "-H": "", "a b": "", "a\n": "", "%i": "", "/a": "", "web.timer": "",
		".service": "", strings.Repeat("a", 248): "",
	} {
		if got, err := ServiceUnit(name); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v", name, got, err)
		}
	}
}

func TestUnitsKeepTheSpec(t *testing.T) {
	t.Parallel()
	for _, want := range []Spec{{Service: "web", Compose: "/srv/my web/compose.yaml", Port: 8080}, {Service: "a.b:c", Program: "/opt/é"}} {
		if got, ok := ParseServer(want.ServerText("/usr/bin/gossip")); !ok || !reflect.DeepEqual(got, want) || CheckPath(want.Source()) != nil {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	for _, path := range []string{"/a\nExecStart=x", `/a"b`, `/a\b`, "/$HOME", "/%h", "/`id`"} {
		if CheckPath(path) == nil {
			t.Errorf("%q is accepted", path)
		}
	}
}
