package provider

import (
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

func TestExpectIsText(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		expect           string
		errors, warnings int
	}{
		{`v1\.4\..*`, 1, 0},
		{`v[0-9]+`, 1, 0},
		{`(ok|ready)`, 1, 0},
		{`v2|healthy`, 0, 1},
		{`1.1.1`, 0, 0},
		{`v1.4+build.7`, 0, 0},
		{`{"match":".*"}`, 0, 0},
		{`(.*`, 0, 0},
	} {
		var resp validator.StringResponse
		expectIsText{}.ValidateString(t.Context(), validator.StringRequest{ConfigValue: types.StringValue(tt.expect)}, &resp)
		if d := resp.Diagnostics; d.ErrorsCount() != tt.errors || d.WarningsCount() != tt.warnings {
			t.Errorf("%s: got %v, want %d errors and %d warnings", tt.expect, d, tt.errors, tt.warnings)
		}
	}
}

func TestExpectMatchesOnlyItself(t *testing.T) {
	t.Parallel()
	for expect, other := range map[string]string{`v2|healthy`: "v2", `1.1.1`: "1.111", `{"match":".*"}`: `{"match":"x"}`} {
		gate := gateModel{Expect: types.StringValue(expect)}
		rule, err := gate.rule()
		if err != nil || !rule.expect.MatchString(expect) || rule.expect.MatchString(other) {
			t.Errorf("%s: got %v, %v", expect, rule.expect, err)
		}
	}
}

// The error about a regular expression recommends this form for text.
func TestExpectRegexWithQuotedText(t *testing.T) {
	t.Parallel()
	gate := gateModel{ExpectRegex: types.StringValue(`\QC:\data\E`)}
	if rule, err := gate.rule(); err != nil || !rule.expect.MatchString(`C:\data`) {
		t.Errorf("got %v, %v", rule.expect, err)
	}
}
