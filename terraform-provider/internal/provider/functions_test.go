package provider

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
)

func TestFunctions(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	w.UseDevOverrides(t)
	output := func(name, expression string) string {
		return fmt.Sprintf("output %q {\n  value = jsonencode(%s)\n}\n", name, expression)
	}
	rows := []struct{ expression, want string }{
		{`provider::gossip::key_id("AAECAwQFBgcICQoLDA0ODw==") == provider::gossip::key_id("AAECAwQFBgcICQoLDA0ODw==")`, `true`},
		{`length(provider::gossip::pick("shard-1", ["a", "b", "c"], 2))`, `2`},
		{`provider::gossip::pick("shard", [null, "a"], 2)`, `["a"]`},
		{`provider::gossip::pick("x", [], 2)`, `[]`},
	}

	config := source
	for i, row := range rows {
		config += output(fmt.Sprint("o", i), row.expression)
	}
	w.Write(t, "main.tf", config)
	w.Run(t, "apply", "-auto-approve")
	var outputs map[string]struct{ Value string }
	succeeds(t, json.Unmarshal([]byte(w.Run(t, "output", "-json")), &outputs))
	for i, row := range rows {
		if got := outputs[fmt.Sprint("o", i)].Value; got != row.want {
			t.Errorf("%s is %s, want %s", row.expression, got, row.want)
		}
	}

	w.Write(t, "main.tf", source+
		output("short", `provider::gossip::key_id("AAEC")`)+
		output("absent", `provider::gossip::key_id(null)`)+
		output("negative", `provider::gossip::pick("x", ["a"], -1)`))
	out, _ := w.Try(t, "plan")
	for _, want := range []string{"it has 3 bytes", "argument must not be null", "must not be negative"} {
		wantError(t, out, want)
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
