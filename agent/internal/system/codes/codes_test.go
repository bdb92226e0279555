package codes

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestCodesAreDistinctAndDocumented(t *testing.T) {
	t.Parallel()
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	manual, seen := read("../../../../docs/troubleshooting.md"), map[string]bool{}
	for _, match := range regexp.MustCompile(`= "(.*)"`).FindAllStringSubmatch(read("codes.go"), -1) {
		code := match[1]
		if seen[code] || !strings.Contains(manual, "`"+code+"`") {
			t.Errorf("%s is defined twice, or is missing in troubleshooting.md", code)
		}
		seen[code] = true
	}
	if !seen[ServiceDown] {
		t.Errorf("found only %v", seen)
	}
}
