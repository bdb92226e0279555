package check

import "testing"

func TestWithoutPage(t *testing.T) {
	t.Parallel()
	const status = "HTTP GET http://10.0.0.1/: 500 Internal Server Error Output: "
	for body, want := range map[string]string{
		"<!DOCTYPE html>\n<html><title>Error</title>": "an HTML page",
		`<html lang="en"><body>`:                      "an HTML page",
		"<h1>Server Error (500)</h1>":                 "an HTML page",
		`{"database": "down"}`:                        `{"database": "down"}`,
		"3 < 5 workers, <nil>":                        "3 < 5 workers, <nil>",
	} {
		if got := WithoutPage(status + body); got != status+want {
			t.Errorf("%q: got %q", body, got)
		}
	}
}
