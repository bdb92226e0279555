package filter

import (
	"fmt"
	"strings"
	"testing"
)

type status string

type instance struct {
	Name   string
	Port   int
	Tags   []string
	Meta   map[string]string
	Checks []struct{ Status status }
}

func TestExpressions(t *testing.T) {
	t.Parallel()
	web := instance{"web(1)", 80, []string{"v1"}, map[string]string{"env": "prod"}, []struct{ Status status }{{"passing"}, {"warning"}}}
	nested := func(levels int) string {
		return strings.Repeat("(", levels) + "Port == 80" + strings.Repeat(")", levels)
	}
	for expression, want := range map[string]string{
		"":                                   "true",
		`v1 in Tags and Meta["env"] == prod`: "true",
		`Port == "81" or Tags is empty`:      "false",
		`Meta.missing == ""`:                 "false",
		`Meta.missing != x`:                  "true",
		`Checks.Status == warning`:           "true",
		`Checks.Status matches "^warn"`:      "true",
		`not Checks.Status != passing`:       "false",
		`"(((((" not in Name`:                "true",
		"Name matches `((((((web))))))`":     "true",
		nested(maxDepth):                     "true",

		strings.Repeat("Port == 1 or ", 100) + "Port == 80": "true",

		`Port > 1`:           "no match found",
		`Name == 'web'`:      "no match found",
		`Missing == 1`:       `Selector "Missing" is not valid`,
		`Meta.a.b == 1`:      "is not valid",
		`Port == x`:          "Failed to coerce",
		`Name matches "("`:   "Failed to compile regular expression",
		nested(maxDepth + 1): "levels of parentheses",
		nested(1000):         "levels of parentheses",
		strings.Repeat(nested(maxDepth)+" or ", 150) + "Port == 1": "steps to parse",
		strings.Repeat(" ", maxLength) + "Port == 1":               "the limit is 4096",
	} {
		f, err := Compile[instance](expression)
		matches := false
		if err == nil {
			matches, err = f.Match(web)
		}
		got := fmt.Sprint(matches)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%.60s: got %.200s, want %s", expression, got, want)
		}
	}
}
