package provider

import (
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

func TestRegexInExpect(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		expect, response string
		passes           bool
		warnings         int
	}{
		{`v1\.4\..*`, "v1.4.2", true, 1},
		{`v1\.4\..*`, "v1.5.2", false, 1},
		{`v[0-9]+`, "v12", true, 1},
		{`v[0-9]+`, "not v12", false, 1},
		{`(ok|ready)`, "ready", true, 1},
		{`C:\data`, `C:\data`, true, 1},
		{`v2|healthy`, "v2", false, 1},
		{`v2|healthy`, "v2|healthy", true, 1},
		{`1.1.1`, "1.111", false, 0},
		{`v1.4+build.7`, "v1.4+build.7", true, 0},
		{`{"match":".*"}`, `{"match":"x"}`, false, 0},
		{`(.*`, `(.*`, true, 0},
	} {
		gate := gateModel{Expect: types.StringValue(tt.expect)}
		if rule, err := gate.rule(); err != nil || rule.expect.MatchString(tt.response) != tt.passes {
			t.Errorf("%s with the response %s: %v, want passes = %v", tt.expect, tt.response, err, tt.passes)
		}
		var resp validator.StringResponse
		expectWarning{}.ValidateString(t.Context(), validator.StringRequest{ConfigValue: gate.Expect}, &resp)
		if resp.Diagnostics.WarningsCount() != tt.warnings {
			t.Errorf("%s: %v, want %d warnings", tt.expect, resp.Diagnostics, tt.warnings)
		}
	}
}
