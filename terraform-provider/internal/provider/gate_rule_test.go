package provider

import (
	"regexp"
	"strings"
	"testing"
)

func TestGateRequired(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		rule          gateRule
		queried, want int
	}{
		"no minimum":                 {gateRule{}, 5, 5},
		"no minimum, no members":     {gateRule{}, 0, 1},
		"count":                      {gateRule{minCount: 2}, 5, 2},
		"count above the members":    {gateRule{minCount: 9}, 5, 9},
		"half of five":               {gateRule{minPercent: 50}, 5, 3},
		"all of three":               {gateRule{minPercent: 100}, 3, 3},
		"a third of three":           {gateRule{minPercent: 100.0 / 3}, 3, 1},
		"percent, no members":        {gateRule{minPercent: 50}, 0, 1},
		"the higher of two minimums": {gateRule{minCount: 2, minPercent: 80}, 10, 8},
	}
	for name, tt := range tests {
		if got := tt.rule.required(tt.queried); got != tt.want {
			t.Errorf("%s: required(%d) = %d, want %d", name, tt.queried, got, tt.want)
		}
	}
}

func TestGateEvaluate(t *testing.T) {
	t.Parallel()
	rule := gateRule{expect: regexp.MustCompile("^(?:ok)$"), minPercent: 50}
	responses := map[string][]byte{"a": []byte("ok\n"), "b": []byte("disk full"), "not queried": []byte("ok")}
	result := rule.evaluate([]string{"d", "c", "b", "a"}, responses)
	if result.passed() {
		t.Errorf("1 of 4 passed, want 2 required: %s", result)
	}
	const want = `1 of 4 members responded as expected, 2 required
  - b: responded differently
  - c: no response
  - d: no response`
	if got := result.String(); got != want {
		t.Errorf("result is:\n%s\nwant:\n%s", got, want)
	}
	if result := rule.evaluate([]string{"a", "b"}, responses); !result.passed() {
		t.Errorf("1 of 2 did not pass, want 1 required: %s", result)
	}
	if result := rule.evaluate(nil, responses); result.passed() || !strings.Contains(result.String(), "no alive member matches") {
		t.Errorf("a query without recipients passed, or does not say why: %s", result)
	}
}

func TestGateCountsMembersThatDied(t *testing.T) {
	t.Parallel()
	rule, handlers := gateRule{expect: regexp.MustCompile("^ok$")}, handlerResults{died: []string{"b"}}
	for _, alive := range [][]string{{"a"}, {"a", "b"}} {
		result := rule.evaluate(alive, map[string][]byte{"a": []byte("ok"), "b": []byte("ok")})
		if result = rule.reject(result, handlers.faults(result.expected)); result.required != 2 || result.passed() != (len(alive) == 2) {
			t.Errorf("%v are alive: %s", alive, result)
		}
	}
}
