package check

import (
	"strings"
	"testing"
)

func TestSummary(t *testing.T) {
	t.Parallel()
	const status = "HTTP GET http://10.0.0.1/: 503 SERVICE UNAVAILABLE Output: "
	const cause = "DATABASE_URL is not set"
	for name, c := range map[string]struct{ body, want string }{
		"short page":           {"<html><body><h1>" + cause + "</h1></body></html>", cause},
		"only a heading":       {"<h1>Server Error (500)</h1>", "Server Error (500)"},
		"title and heading":    {"<!DOCTYPE html>\n<title>" + cause + "</title>\n<h1>" + cause + "</h1>", cause},
		"the status again":     {"<html><title>503 Service Unavailable</title><h1>Service Unavailable</h1><p>" + cause, cause},
		"end of another word":  {"<html><p>available</p>", "available"},
		"a word comes twice":   {"<html><td>db<td>down<td>cache<td>down", "db down cache down"},
		"inline tags":          {`<html><p><code class="x">DATABASE_URL</code>: <b>not</b> set`, "DATABASE_URL: not set"},
		"script and style":     {"<html><STYLE>p > b {}</STYLE><script src=x>a('<p>b')</script><!-- <p>c -->" + cause, cause},
		"long style":           {"<html><style>" + strings.Repeat("p {} ", 600) + "</style>" + cause, cause},
		"bracket in attribute": {`<html><p title="a > b">` + cause, cause},
		"cut in a script":      {"<html><p>" + cause + "<script>let secret", cause},
		"cut in a tag":         {"<html><p>" + cause + `<img src="/a`, cause},
		"entities":             {"<html><p>3 &lt; 5&nbsp;&amp; 3 < 4", "3 < 5 & 3 < 4"},
		"control characters":   {"<html><p>a&#27;[2J&#x202e;b&#10;c", "a?[2J?b c"},
		"long text":            {"<html><p>a" + strings.Repeat("é", 200), "a" + strings.Repeat("é", 79) + " ..."},
		"no words":             {`<html lang="en"><body>`, "an HTML page"},
		"JSON":                 {`{"database": "down"}`, `{"database": "down"}`},
		"brackets":             {"3 < 5 workers, <nil>", "3 < 5 workers, <nil>"},
		"the name of a tag":    {"found no <title> there", "found no <title> there"},
	} {
		if got := Summary(status+c.body, 256); got != status+c.want {
			t.Errorf("%s: got %q, want %q", name, got, status+c.want)
		}
	}
}

func TestPublic(t *testing.T) {
	t.Parallel()
	const status = "HTTP GET http://10.0.0.1/: 503 Service Unavailable"
	for _, tt := range []struct{ checkType, output, want string }{
		{"http", status + " Output: secret Output: secret", status},
		{"http", status + " Output:", status},
		{"http", "HTTP GET http://10.0.0.1/: connection refused", "HTTP GET http://10.0.0.1/: connection refused"},
		{"script", "secret\nexit status 2", hiddenScriptOutput},
		{"script", "", ""},
		{"script", forbiddenOutput, forbiddenOutput},
		{"ttl", "a note Output: for all", "a note Output: for all"},
	} {
		if got := Public(tt.checkType, tt.output); got != tt.want {
			t.Errorf("%s %q: got %q, want %q", tt.checkType, tt.output, got, tt.want)
		}
	}
}
