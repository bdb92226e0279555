package provider

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/function"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

// regexSyntax matches what regular expressions have, and responses do not: .* .+ \d \. [a]+ (a|b)
// (?i) ^a$.
var regexSyntax = regexp.MustCompile(`\.[*+]|\\[dswDSW.+]|\][*+{]|\(.*\|.*\)|\(\?|^\^.*\$$`)

// classifyExpect reports whether the argument expect of a gate is clearly a regular expression, or
// possibly one. Only clear cases are matched as one, because a gate must not pass by mistake.
func classifyExpect(expect string) (clearly, possibly bool) {
	_, err := membership.CompileName(expect)
	pattern := err == nil && !json.Valid([]byte(expect))
	return pattern && regexSyntax.MatchString(expect), pattern && strings.ContainsAny(expect, "|?*[^$")
}

// expectWarning warns about regular expressions in expect, before the event is fired.
type expectWarning struct{}

func (expectWarning) Description(context.Context) string {
	return "value should not be a regular expression"
}

func (w expectWarning) MarkdownDescription(ctx context.Context) string { return w.Description(ctx) }

func (expectWarning) ValidateString(_ context.Context, req validator.StringRequest, resp *validator.StringResponse) {
	clearly, possibly := classifyExpect(req.ConfigValue.ValueString())
	switch {
	case clearly:
		resp.Diagnostics.AddAttributeWarning(req.Path, "A regular expression in expect is deprecated",
			"Rename expect to expect_regex.")
	case possibly:
		resp.Diagnostics.AddAttributeWarning(req.Path, "expect is compared as text",
			"If the value is a regular expression, rename expect to expect_regex. Otherwise the gate fails after the event was fired.")
	}
}

// deprecatedFunction is a provider function that is kept only for existing configurations.
type deprecatedFunction struct {
	name       string
	summary    string
	instead    string // what to use in its place
	parameters []function.Parameter
	result     function.Return
	run        func(arguments) (any, error)
}

// deprecatedFunctions returns a constructor for each deprecated function.
func deprecatedFunctions() (all []func() function.Function) {
	text := func(name, description string) function.Parameter {
		return function.StringParameter{Name: name, MarkdownDescription: description}
	}
	port := function.Int64Parameter{Name: "port", MarkdownDescription: "Port, 1 to 65535."}
	tags := []function.Parameter{function.MapParameter{
		Name:                "tags",
		ElementType:         types.StringType,
		MarkdownDescription: "Tags.",
	}}

	functions := []deprecatedFunction{
		{
			name:       "parse_address",
			summary:    "Host and port of an address.",
			instead:    "Use the attributes address and port of data sources.",
			parameters: []function.Parameter{text("address", "`host`, `host:port` or `[IPv6]:port`.")},
			result:     function.ObjectReturn{AttributeTypes: addressType},
			run:        func(a arguments) (any, error) { return splitAddress(a.text(0)) },
		},
		{
			name:       "format_address",
			summary:    "Host and port as one address.",
			instead:    "Use the attribute endpoint of data sources.",
			parameters: []function.Parameter{text("host", "Host name or IP address."), port},
			result:     function.StringReturn{},
			run:        func(a arguments) (any, error) { return joinAddress(a.text(0), a[1].(types.Int64).ValueInt64()) },
		},
		{
			name:       "parse_tags",
			summary:    "Tags from a text.",
			instead:    "Use split and a for expression.",
			parameters: []function.Parameter{text("text", "Tags such as `role=web,zone=a`.")},
			result:     function.MapReturn{ElementType: types.StringType},
			run:        func(a arguments) (any, error) { return parseTags(a.text(0)) },
		},
		{
			name:       "format_tags",
			summary:    "Tags as a text, sorted by key.",
			instead:    "Use join and a for expression.",
			parameters: tags,
			result:     function.StringReturn{},
			run:        func(a arguments) (any, error) { return formatTags(a.tags()) },
		},
		{
			name:       "tags_size",
			summary:    "Size of encoded tags in bytes.",
			instead:    "The provider reports tags that are too large.",
			parameters: tags,
			result:     function.Int64Return{},
			run:        func(a arguments) (any, error) { return tagsSize(a.tags()), nil },
		},
		{
			name:       "event_size",
			summary:    "Size of the name and payload of an event in bytes.",
			instead:    "The provider reports events that are too large.",
			parameters: []function.Parameter{text("name", "Name of the event."), text("payload", "Payload as text.")},
			result:     function.Int64Return{},
			run:        func(a arguments) (any, error) { return len(a.text(0)) + len(a.text(1)), nil },
		},
	}

	for _, f := range functions {
		all = append(all, func() function.Function { return f })
	}
	return all
}

func (f deprecatedFunction) Metadata(_ context.Context, _ function.MetadataRequest, resp *function.MetadataResponse) {
	resp.Name = f.name
}

func (f deprecatedFunction) Definition(_ context.Context, _ function.DefinitionRequest, resp *function.DefinitionResponse) {
	resp.Definition = function.Definition{
		Summary:             f.summary,
		MarkdownDescription: f.summary + " Deprecated. " + f.instead,
		DeprecationMessage:  f.instead,
		Parameters:          f.parameters,
		Return:              f.result,
	}
}

func (f deprecatedFunction) Run(ctx context.Context, req function.RunRequest, resp *function.RunResponse) {
	args := make(arguments, len(f.parameters))
	for i := range args {
		resp.Error = req.Arguments.GetArgument(ctx, i, &args[i])
		if resp.Error != nil {
			return
		}
	}
	result, err := f.run(args)
	if err != nil {
		resp.Error = function.NewFuncError(err.Error())
		return
	}
	resp.Error = resp.Result.Set(ctx, result)
}

// arguments have the types of the parameters of their function.
type arguments []attr.Value

func (a arguments) text(i int) string { return a[i].(types.String).ValueString() }

func (a arguments) tags() map[string]string {
	tags, _ := mapElements(a[0].(types.Map))
	return tags
}

var addressType = map[string]attr.Type{"host": types.StringType, "port": types.Int64Type, "is_ipv6": types.BoolType}

func checkHost(host string) error {
	_, err := netip.ParseAddr(host)
	strayColon := err != nil && strings.Contains(host, ":") // only an IPv6 address may have colons
	if host == "" || strings.ContainsAny(host, " \t\n/[]") || strayColon {
		return fmt.Errorf("%q is neither a host name nor an IP address", host)
	}
	return nil
}

// splitAddress returns the result of parse_address. The port is null if the text has none.
func splitAddress(text string) (attr.Value, error) {
	host := text
	port := types.Int64Null()
	if h, p, err := net.SplitHostPort(text); err == nil {
		n, err := strconv.ParseUint(p, 10, 16)
		if err != nil || n == 0 {
			return nil, fmt.Errorf("port %q is not a number from 1 to 65535", p)
		}
		host = h
		port = types.Int64Value(int64(n))
	} else if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		host = text[1 : len(text)-1]
	}

	return types.ObjectValueMust(addressType, map[string]attr.Value{
		"host":    types.StringValue(host),
		"port":    port,
		"is_ipv6": types.BoolValue(strings.Contains(host, ":")),
	}), checkHost(host)
}

func joinAddress(host string, port int64) (string, error) {
	if port < 1 || port > 65535 {
		return "", fmt.Errorf("port %d is not from 1 to 65535", port)
	}
	return net.JoinHostPort(host, strconv.FormatInt(port, 10)), checkHost(host)
}

func parseTags(text string) (map[string]string, error) {
	tags := map[string]string{}
	if strings.TrimSpace(text) == "" {
		return tags, nil
	}
	for pair := range strings.SplitSeq(text, ",") {
		key, value, ok := strings.Cut(strings.TrimSpace(pair), "=")
		if !ok || key == "" {
			return nil, fmt.Errorf("%q is not a tag; write KEY=VALUE, separated by commas", pair)
		}
		if _, ok := tags[key]; ok {
			return nil, fmt.Errorf("duplicate tag %q", key)
		}
		tags[key] = value
	}
	return tags, nil
}

// formatTags returns the tags as KEY=VALUE,... It rejects a tag that parseTags would not read back.
func formatTags(tags map[string]string) (string, error) {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		pair := key + "=" + tags[key]
		if parsed, _ := parseTags(pair); !maps.Equal(parsed, map[string]string{key: tags[key]}) {
			return "", fmt.Errorf("the tag %q cannot be written as text: it has a comma, outer spaces or an invalid key", pair)
		}
		pairs = append(pairs, pair)
	}
	return strings.Join(pairs, ","), nil
}

// tagsSize counts a leading byte and a msgpack map. Serf writes no strings with an 8-bit length.
func tagsSize(tags map[string]string) int {
	// header returns the size of the msgpack header for the length n. Lengths below short fit in
	// one byte.
	header := func(n, short int) int {
		switch {
		case n < short:
			return 1
		case n < 1<<16:
			return 3
		}
		return 5
	}
	size := 1 + header(len(tags), 16)
	for key, value := range tags {
		size += header(len(key), 32) + len(key) + header(len(value), 32) + len(value)
	}
	return size
}
