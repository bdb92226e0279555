package config

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

func TestNesting(t *testing.T) {
	t.Parallel()
	many := func(s string) string { return strings.Repeat(s, 20_000) }
	for _, src := range []string{
		many("["), many("("), many("{a="), many(`"${`), many("-"), many("!"), many("1+"), many("1==1?1:"), "a" + many("[0]"),
		`"` + many("%{if true}"), "<<E\nE2 ${" + many("("), `"\\" ` + many("["), "/* \" */" + many("["), "<<E\n\"\nE\nb = " + many("["),
	} {
		_, err := Parse("c.hcl", []byte("# \"\na = "+src))
		if err == nil || !strings.HasPrefix(err.Error(), "c.hcl:") || !strings.HasSuffix(err.Error(), "nested more than 100 deep") {
			t.Errorf("%.20q: %.200v", src, err)
		}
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

func TestNestingOfJSON(t *testing.T) {
	t.Parallel()
	deep := strings.Repeat("[", maxFileSize-20)
	// The words of the cause are those of package json, and differ between versions of Go.
	for start, place := range map[string]string{"{\"${\":\n": "c.JSON:2: ", "[\"\n,": "c.JSON:1: "} {
		_, err := Parse("c.JSON", []byte(start+deep))
		if _, ok := errors.AsType[*json.SyntaxError](err); !ok || !strings.HasPrefix(err.Error(), place) {
			t.Errorf("%q: %.200v", start, err)
		}
	}
	if err := checkBeforeParsing(text{"c.json", []byte(`["` + deep + `"]`)}); err != nil {
		t.Errorf("brackets in a string: %v", err)
	}
}

func TestSizeLimit(t *testing.T) {
	t.Parallel()
	comment := strings.Repeat("#", maxFileSize)
	if err := checkBeforeParsing(text{"c.hcl", []byte(comment)}); err != nil {
		t.Errorf("at the limit: %v", err)
	}
	for _, name := range []string{"c.hcl", "c.json"} {
		_, err := Parse(name, []byte(comment+"\n"))
		if err == nil || err.Error() != name+": it is larger than the limit of 1 MiB; split the file" {
			t.Errorf("%s: %.200v", name, err)
		}
	}
}
