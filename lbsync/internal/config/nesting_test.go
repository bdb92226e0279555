package config

import (
	"strings"
	"testing"
)

func TestNesting(t *testing.T) {
	t.Parallel()
	many := func(s string) string { return strings.Repeat(s, 200_000) }
	for _, src := range []string{
		many("["), many("("), many("{a="), many(`"${`), many("-"), many("!"), many("1+"), many("1==1?1:"), "a" + many("[0]"),
		`"` + many("%{if true}"), "<<E\nE2 ${" + many("("), `"\\" ` + many("["), "/* \" */" + many("["), "<<E\n\"\nE\nb = " + many("["),
	} {
		_, err := Parse("c.hcl", []byte("# \"\na = "+src))
		if err == nil || !strings.HasPrefix(err.Error(), "c.hcl:") || !strings.HasSuffix(err.Error(), "nested more than 100 deep") {
			t.Errorf("%.20q: %.200v", src, err)
		}
	}
	if _, err := Parse("c.JSON", []byte("{\"${\":\n"+many("["))); err == nil || !strings.HasPrefix(err.Error(), "c.JSON:2: blocks") {
		t.Errorf("JSON: %.200v", err)
	}
	for _, src := range []string{
		`"%s"`, `"\"%s"`, "1 # %s", "1 // %s", "/* %s */ 1", "<<-E\n%s\n  E", `"$${%s"`, `"${"%s"}"`,
		"[" + strings.Repeat("[-1], ", 200) + "]", "1" + strings.Repeat("\nb {\nmy-key = [-1]\n}", 200),
	} {
		src = "a = " + strings.Replace(src, "%s", strings.Repeat("-[({", 200), 1) + "\n"
		if err := checkNesting(text{"c.hcl", []byte(strings.Repeat(src, 101))}); err != nil {
			t.Errorf("%.20q: %v", src, err)
		}
	}
}

func TestTooManyTokens(t *testing.T) {
	t.Parallel()
	for _, item := range []string{"0,", "a ", "\n", "#\n", `"",`} {
		_, err := Parse("c.hcl", []byte("a = ["+strings.Repeat(item, maxTokens)))
		if err == nil || !strings.Contains(err.Error(), "more than 500000 words and signs") {
			t.Errorf("%q: %.200v", item, err)
		}
	}
	many := strings.Repeat("a, ", maxTokens)
	if err := checkNesting(text{"c.hcl", []byte(`a = "` + many + `" # ` + many)}); err != nil {
		t.Errorf("string and comment: %v", err)
	}
}
