package tagowner_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/terraform-provider/internal/tagowner"
)

// tags parses "a=1 b=2".
func tags(text string) map[string]string {
	m := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(pair, "=")
		m[key] = value
	}
	return m
}

// applied returns the agent's tags after a change.
func applied(now map[string]string, change tagowner.Result) map[string]string {
	after := maps.Clone(now)
	maps.DeleteFunc(after, func(key, _ string) bool { return slices.Contains(change.Delete, key) })
	maps.Copy(after, change.Set)
	return after
}

func TestPlan(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		now, owned, previous, want string // the agent's tags, what the resource remembers, and what it is to set
		wanted, released           string // what others of the run set, and have given up, with values from before them
		overwrite                  bool

		after, remembers, left string // the agent's tags, Previous and Remaining afterwards
		conflicts              string
	}{
		"set":                             {want: "a=1", now: "x=0", after: "a=1 x=0"},
		"change":                          {owned: "a=1", now: "a=1", want: "a=2", after: "a=2"},
		"repair":                          {owned: "a=1", now: "a=5", want: "a=1", after: "a=1"},
		"delete":                          {owned: "a=1 b=1", now: "a=1 b=1 x=0", want: "b=1", after: "b=1 x=0"},
		"same value existed":              {now: "a=1", want: "a=1", after: "a=1", remembers: "a=1"},
		"existed, and is given up":        {owned: "a=1", previous: "a=1", now: "a=1", after: "a=1", left: "a=1"},
		"another value existed":           {now: "a=0", want: "a=1", conflicts: "a=0"},
		"another value is overwritten":    {now: "a=0", want: "a=1", overwrite: true, after: "a=1", remembers: "a=0"},
		"and put back":                    {owned: "a=1", previous: "a=0", now: "a=1", after: "a=0", left: "a=0"},
		"it vanished, and is set again":   {owned: "a=1", previous: "a=0", want: "a=1", after: "a=1"},
		"changed by something else":       {owned: "a=1", now: "a=2", after: "a=2", left: "a=2"},
		"gone already":                    {owned: "a=1", after: ""},
		"another resource wants it":       {owned: "a=1", now: "a=1", wanted: "a=1", after: "a=1"},
		"another resource gave it up":     {now: "a=1", want: "a=1", released: "a", after: "a=1"},
		"and it existed before that":      {now: "a=1", want: "a=2", released: "a=0", after: "a=2", remembers: "a=0"},
		"refused after a handover":        {now: "a=1 b=0", want: "a=1 b=1", released: "a", conflicts: "b=0", after: "b=0"},
		"and something else changed it":   {now: "a=5 b=0", want: "a=1 b=1", released: "a=0", conflicts: "b=0", after: "a=5 b=0"},
		"another resource has deleted it": {want: "a=2", released: "a", after: "a=2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			now, wanted := tags(tt.now), tags(tt.wanted)
			others := tagowner.Others{Released: map[string]tagowner.Release{}, Wanted: func(key string) bool { return wanted[key] != "" }}
			for key, value := range tags(tt.released) {
				release := tagowner.Release{Value: "1"}
				if value != "" {
					release.Previous = &value
				}
				others.Released[key] = release
			}
			change := tagowner.Change{Owned: tagowner.Tags{Set: tags(tt.owned), Previous: tags(tt.previous)}, Want: tags(tt.want), Overwrite: tt.overwrite}
			result, err := change.Plan(now, others)
			var conflicts *tagowner.ConflictError
			if errors.As(err, &conflicts) != (tt.conflicts != "") || conflicts != nil && strings.Join(conflicts.Tags, " ") != tt.conflicts {
				t.Fatalf("err %v, want a conflict with %q", err, tt.conflicts)
			}
			if conflicts != nil {
				if result, err = change.Undo(others).Plan(now, others); err != nil {
					t.Fatal(err)
				}
				if after := applied(now, result); tt.after != "" && !maps.Equal(after, tags(tt.after)) {
					t.Errorf("cleaned up, the tags are %v, want %s", after, tt.after)
				}
				return
			}
			after := applied(now, result)
			if !maps.Equal(after, tags(tt.after)) || !maps.Equal(result.Owned.Set, tags(tt.want)) || !maps.Equal(result.Owned.Previous, tags(tt.remembers)) ||
				!slices.Equal(result.Remaining, strings.Fields(tt.left)) {
				t.Errorf("the tags are %v, the resource remembers %v, and left %v; want %q, %q, %q", after, result.Owned, result.Remaining, tt.after, tt.remembers, tt.left)
			}
			if !result.Shown(after) {
				t.Error("the outcome is no success")
			}
			if result.Shown(now) && !maps.Equal(now, after) {
				t.Error("without the change it is a success")
			}
		})
	}
}
