package consulapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
)

func TestListOfServicesHasOnlyValidNames(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.member("n2", view.StatusAlive, map[string]string{"role": "web,db"})
	f.member("n3", view.StatusAlive, map[string]string{"role": "Order_api", "svc:a b": "80"})

	if got, want := f.get("catalog/services").body, `{"Order_api":[]}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for _, path := range []string{"health/service/web,db", "catalog/service/web,db", "catalog/node/n2"} {
		if got := f.get(path).body; !strings.Contains(got, `"web,db"`) {
			t.Errorf("%s: got %s", path, got)
		}
	}
}

func TestSlashesInKeys(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, s := range []struct {
		method, path, body string
		code               int
		want               string
	}{
		{"PUT", "kv/app/a", "plain", 200, "true"},
		{"GET", "kv/app//a?raw", "", 200, "plain"},
		{"GET", "kv//app/a?raw", "", 200, "plain"},
		{"GET", "/kv/app/a?raw", "", 200, "plain"},
		{"GET", "kv///app///a", "", 200, `"Key":"app/a"`},
		{"GET", "kv//app/?keys&separator=/", "", 200, `["app/a"]`},
		{"GET", "kv/app//a?recurse", "", 200, `"Key":"app/a"`},
		{"GET", "kv?recurse", "", 200, `"Key":"app/a"`},
		{"GET", "kv", "", 400, "Missing key name"},
		{"GET", "kv//", "", 404, ""},
		{"GET", "kv/app//b", "", 404, ""},

		// An unset variable at the end must not list the whole folder.
		{"GET", "kv/app//?keys", "", 404, ""},
		{"GET", "kv/app//?recurse", "", 404, ""},
		{"GET", "kv//?keys", "", 404, ""},

		// A key that exists as it was typed wins.
		{"PUT", "kv/app//a", "double", 200, "true"},
		{"PUT", "kv//app/a", "leading", 200, "true"},
		{"GET", "kv/app//a?raw", "", 200, "double"},
		{"GET", "kv//app/a?raw", "", 200, "leading"},

		// No write or deletion reaches app/a.
		{"DELETE", "kv/app//a", "", 200, "true"},
		{"DELETE", "kv/app//a", "", 200, "true"},
		{"DELETE", "kv/app//?recurse", "", 200, "true"},
		{"DELETE", "kv//?recurse", "", 200, "true"},
		{"DELETE", "kv?recurse", "", 404, "Invalid URL path"},
		{"GET", "kv/?keys", "", 200, `["app/a"]`},
		{"GET", "kv/app/a?raw", "", 200, "plain"},
	} {
		if r := f.do(s.method, s.path, s.body); r.code != s.code || !strings.Contains(r.body, s.want) {
			t.Errorf("%s %s: got %d %s, want %d with %q", s.method, s.path, r.code, r.body, s.code, s.want)
		}
	}
}

func TestBlockingQueryFollowsBothSpellingsOfAKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		last := f.get("kv/app//a?raw")
		for _, s := range []struct{ method, key, value, want string }{
			{http.MethodPut, "app/a", "1", "1"},
			{http.MethodPut, "app/a", "2", "2"},
			{http.MethodPut, "app//a", "3", "3"},
			{http.MethodDelete, "app//a", "", "2"},
		} {
			start := time.Now()
			time.AfterFunc(time.Second, func() { f.do(s.method, "kv/"+s.key, s.value) })
			r := f.get(fmt.Sprintf("kv/app//a?raw&index=%d", last.index))
			if took := time.Since(start); r.body != s.want || r.index <= last.index || took != time.Second {
				t.Errorf("%+v: got %q with the index %d after %d, in %v", s, r.body, r.index, last.index, took)
			}
			last = r
		}
	})
}

func TestUnicodeSpacesAndJoinersInARegistration(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for text, accepted := range map[string]bool{
		"a\u00a0b":                       true,
		"a\u3000b":                       true,
		"\U0001F468\u200d\U0001F4BB":     true,
		"\u0645\u06cc\u200c\u0631\u0648": true,
		"\U0001FAE9":                     true, // newer than the tables of some versions of Go
		"a\nb":                           false,
		"a\u0085b":                       false,
		"a\u2028b":                       false,
		"a\u202eb":                       false, // reverses the text that follows
	} {
		quoted, _ := json.Marshal(text)
		for _, field := range []string{`"Tags":[%s]`, `"Meta":{"a":%s}`, `"Check":{"Name":%s,"TTL":"1h"}`} {
			r := f.do(http.MethodPut, "agent/service/register?replace-existing-checks=true", `{"Name":"web",`+fmt.Sprintf(field, quoted)+`}`)
			if (r.code == http.StatusOK) != accepted {
				t.Errorf("%s with %q: got %d %s", field, text, r.code, r.body)
			}
			if listed := f.get("agent/services").body + f.get("agent/checks").body; accepted && !strings.Contains(listed, text) {
				t.Errorf("%s: %q is missing in %s", field, text, listed)
			}
		}
	}
}
