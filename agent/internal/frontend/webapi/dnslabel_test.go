package webapi

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func TestDNSLabel(t *testing.T) {
	t.Parallel()
	server := New(fixture().open)
	dotted := strings.Repeat("ab.", 15) + "c" // too long with escapes
	for name, want := range map[string]string{
		"web":                   "web",
		"DB1.example":           "db1_x2eexample",
		dotted:                  dotted,
		dotted + ";":            "",
		strings.Repeat("a", 64): "",
		"":                      "",
	} {
		w := httptest.NewRecorder()
		path := Prefix + "dns-label?name=" + url.QueryEscape(name)
		server.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if got := w.Body.String(); got != `{"label":"`+want+`"}`+"\n" {
			t.Errorf("%q: got %s, want the label %q", name, got, want)
		}
	}
}
