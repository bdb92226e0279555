package provider

import (
	"fmt"
	"slices"
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/tfversion"
)

func TestAccFunctions(t *testing.T) {
	t.Parallel()
	const required = "terraform {\n  required_providers {\n    gossip = {\n      source = \"hashicorp/gossip\"\n    }\n  }\n}\n"
	output := func(name, expression string) string {
		return fmt.Sprintf("output %q {\n  value = jsonencode(%s)\n}\n", name, expression)
	}
	config := required
	var checks []resource.TestCheckFunc
	for i, tt := range []struct{ expression, want string }{
		{`provider::gossip::key_id("AAECAwQFBgcICQoLDA0ODw==") == provider::gossip::key_id("AAECAwQFBgcICQoLDA0ODw==")`, `true`},
		{`length(provider::gossip::pick("shard-1", ["a", "b", "c"], 2))`, `2`},
		{`provider::gossip::pick("shard", [null, "a"], 2)`, `["a"]`},
		{`provider::gossip::pick("x", [], 2)`, `[]`},
		{`provider::gossip::parse_address("10.0.0.1:7946")`, `{"host":"10.0.0.1","is_ipv6":false,"port":7946}`},
		{`provider::gossip::parse_address("[2001:db8::1]:7946")`, `{"host":"2001:db8::1","is_ipv6":true,"port":7946}`},
		{`provider::gossip::parse_address("2001:db8::1")`, `{"host":"2001:db8::1","is_ipv6":true,"port":null}`},
		{`provider::gossip::parse_address("node.example")`, `{"host":"node.example","is_ipv6":false,"port":null}`},
		{`provider::gossip::format_address("2001:db8::1", 80)`, `"[2001:db8::1]:80"`},
		{`provider::gossip::parse_tags("role=web, zone=a=b")`, `{"role":"web","zone":"a=b"}`},
		{`provider::gossip::parse_tags("")`, `{}`},
		{`provider::gossip::format_tags({ zone = "a", role = "web" })`, `"role=web,zone=a"`},
		{`provider::gossip::tags_size({ role = "web" })`, `11`},
		{`provider::gossip::event_size("deploy", "v1")`, `8`},
		{`provider::gossip::event_size("deploy", "")`, `6`},
		{`can(provider::gossip::parse_address("a:b:c"))`, `false`},
		{`can(provider::gossip::parse_address("10.0.0.1:0"))`, `false`},
		{`can(provider::gossip::parse_address("10.0.0.1:"))`, `false`},
		{`can(provider::gossip::format_address("a b", 1))`, `false`},
		{`can(provider::gossip::format_address("a", 70000))`, `false`},
		{`can(provider::gossip::parse_tags("role"))`, `false`},
		{`can(provider::gossip::parse_tags("a=1,a=2"))`, `false`},
		{`can(provider::gossip::format_tags({ a = "1,2" }))`, `false`},
	} {
		name := fmt.Sprintf("o%d", i)
		config += output(name, tt.expression)
		checks = append(checks, resource.TestCheckOutput(name, tt.want))
	}
	applyFrom(t, tfversion.Version1_8_0, resource.TestStep{Config: config, Check: resource.ComposeAggregateTestCheckFunc(checks...)})
	for expression, want := range map[string]string{
		`provider::gossip::key_id("AAEC")`:       "it has 3 bytes",
		`provider::gossip::key_id(null)`:         "argument must not be null",
		`provider::gossip::pick("x", ["a"], -1)`: "must not be negative",
	} {
		t.Run(expression, func(t *testing.T) {
			t.Parallel()
			applyFrom(t, tfversion.Version1_8_0, resource.TestStep{
				Config: required + output("o", expression), PlanOnly: true, ExpectError: saying(want),
			})
		})
	}
}

func TestPick(t *testing.T) {
	t.Parallel()
	names := []string{"a", "b", "c", "d", "e"}
	first := map[string]int{}
	for i := range 1000 {
		key := fmt.Sprintf("shard-%d", i)
		picked := pick(key, names, 2)
		if len(picked) != 2 || picked[0] == picked[1] {
			t.Fatalf("pick(%q, %q, 2) = %q, want two different names", key, names, picked)
		}
		reversed := slices.Clone(names)
		slices.Reverse(reversed)
		if got := pick(key, reversed, 2); !slices.Equal(got, picked) {
			t.Fatalf("pick(%q, %q, 2) = %q, want %q as in the other order", key, reversed, got, picked)
		}
		if got := pick(key, names[:4], 2); !slices.Contains(picked, "e") && !slices.Equal(got, picked) {
			t.Errorf("pick(%q, %q, 2) = %q without e, want %q as before", key, names[:4], got, picked)
		}
		first[picked[0]]++
	}
	for _, name := range names {
		if first[name] < 150 || first[name] > 250 {
			t.Errorf("%s is first for %d of 1000 keys, want about 200", name, first[name])
		}
	}
	if got := pick("k", names, 9); len(got) != 5 {
		t.Errorf("pick 9 of 5 names = %q, want all 5", got)
	}
	if got, want := pick("shard-1", names, 3), []string{"a", "c", "d"}; !slices.Equal(got, want) {
		t.Errorf("pick(shard-1) = %q, want %q: users depend on the result", got, want)
	}
}
