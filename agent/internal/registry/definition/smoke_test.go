package definition

import (
	"fmt"
	"strings"
	"testing"
)

func TestCheckSmokePaths(t *testing.T) {
	t.Parallel()
	for paths, want := range map[string]string{
		"/|/a%20b?c=$d&e[]=1":          "<nil>",
		"/1|/2|/3|/4|/5|/6|/7|/8":      "<nil>",
		"/1|/2|/3|/4|/5|/6|/7|/8|/9":   "at most 8 paths",
		"/" + strings.Repeat("a", 511): "<nil>",
		"/" + strings.Repeat("a", 512): "512 bytes",
		"":                             "not the path",
		"https://shop.example.com/":    "not the path",
		"/a b":                         "escape",
		"/a\n":                         "escape",
		"/100%":                        "escape",
		"/${a}":                        "escape",
		"/#cart":                       "escape",
		"/a|/a":                        "twice",
	} {
		if err := CheckSmokePaths(strings.Split(paths, "|")); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", paths, err, want)
		}
	}

	byHand := map[string]any{"name": "web", "port": 80, "meta": map[string]any{SmokeMeta: "/ cart"}}
	if _, err := ServiceFromObject(byHand, true); !strings.Contains(fmt.Sprint(err), "not the path") {
		t.Errorf("a definition with a wrong path: got %v", err)
	}
}

func TestSmokeCheck(t *testing.T) {
	t.Parallel()
	header := map[string][]string{"Host": {"shop.test"}}
	for _, tt := range []struct {
		check Check
		want  string
	}{
		{Check{HTTP: "/health?deep=1", Header: header, Method: "POST", Body: "x"}, "http://[::1]:80/a?b [shop.test]"},
		{Check{HTTP: "https://localhost:80/health"}, "https://localhost:80/a?b []"},
		{Check{HTTP: "http://localhost:9000/health", Header: header}, "http://[::1]:80/a?b []"},
		{Check{TCP: "80"}, "http://[::1]:80/a?b []"},
	} {
		s := Service{Name: "web", Port: 80, Checks: []Check{tt.check}}
		s.Complete()
		c := s.SmokeCheck("/a?b", "::1")
		if got := fmt.Sprintf("%s%s%s %v", c.Method, c.Body, c.HTTP, c.Header["Host"]); got != tt.want || !c.AtInstance {
			t.Errorf("%+v: got %q, want %q", tt.check, got, tt.want)
		}
	}
}

func TestSpeaksHTTP(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		check Check
		want  bool
	}{
		{Check{HTTP: "/health"}, true},
		{Check{HTTP: "https://localhost:80/health"}, true},
		{Check{HTTP: "http://localhost:8008/primary"}, false},
		{Check{TCP: "80"}, false},
	} {
		s := Service{Name: "web", Port: 80, Checks: []Check{tt.check}}
		s.Complete()
		if got := s.SpeaksHTTP("::1"); got != tt.want {
			t.Errorf("%+v: got %t", tt.check, got)
		}
	}
}
