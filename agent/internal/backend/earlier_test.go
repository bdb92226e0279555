package backend

import "testing"

func TestNumbered(t *testing.T) {
	for reported, want := range map[string]string{
		"478d30e":                            "v0.3.0",
		"478d30e4":                           "v0.3.0",
		"v0.0.0-20261226134735-478d30e46f70": "v0.3.0",
		"478d30e4-dirty":                     "478d30e4-dirty",
		"478d30ef":                           "478d30ef",
		"4":                                  "4",
		"":                                   "",
		"v0.4.0-dev":                         "v0.4.0-dev",
	} {
		if got := versionNumber(reported); got != want {
			t.Errorf("%q: got %q, want %q", reported, got, want)
		}
	}
}
