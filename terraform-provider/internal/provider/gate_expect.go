package provider

import (
	"context"
	"encoding/json"
	"regexp"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/schema/validator"

	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

// regexSyntax matches what regular expressions have, and responses do not: .* .+ \d \. [a]+ (a|b)
// (?i) ^a$.
var regexSyntax = regexp.MustCompile(`\.[*+]|\\[dswDSW.+]|\][*+{]|\(.*\|.*\)|\(\?|^\^.*\$$`)

// expectIsText finds regular expressions in the argument expect of a gate. Such a gate would fail only
// after its event was fired. A clear case is an error, and a doubtful one a warning.
type expectIsText struct{}

func (expectIsText) Description(context.Context) string {
	return "value must not be a regular expression"
}

func (v expectIsText) MarkdownDescription(ctx context.Context) string { return v.Description(ctx) }

func (expectIsText) ValidateString(_ context.Context, req validator.StringRequest, resp *validator.StringResponse) {
	expect := req.ConfigValue.ValueString()
	if _, err := membership.CompileName(expect); err != nil || json.Valid([]byte(expect)) {
		return
	}

	const summary = "expect is compared as text"
	switch {
	case regexSyntax.MatchString(expect):
		resp.Diagnostics.AddAttributeError(req.Path, summary,
			"The value looks like a regular expression. Rename expect to expect_regex. "+
				"If it is meant as text, also put it between \\\\Q and \\\\E.")
	case strings.ContainsAny(expect, "|?*[^$"):
		resp.Diagnostics.AddAttributeWarning(req.Path, summary,
			"If the value is a regular expression, rename expect to expect_regex. Otherwise the gate fails after the event was fired.")
	}
}
