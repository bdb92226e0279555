package compat

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// storedSince lets each release from this number on write data for the tree, and the tree write it
// for the last release. An older release works with no program of the tree, so the test must stop
// all programs of the writer before it starts one of the reader, and must not start them again.
func storedSince(t *testing.T, number string, test func(t *testing.T, writer, reader *build)) {
	if !strings.HasPrefix(t.Name(), "TestStored") {
		t.Fatal("the runs select the tests of stored data by the prefix TestStored; rename this test")
	}
	if !slices.Contains(numbers, number) {
		t.Fatalf(".ci/releases lacks %s", number)
	}

	t.Parallel()
	for _, release := range writers {
		if release.since(number) {
			parallel(t, "from "+release.name, func(t *testing.T) { test(t, release, tree) })
		}
	}
	parallel(t, "back to "+previous.name, func(t *testing.T) { test(t, tree, previous) })
}

// peerMemory returns the settings with which a build stores its peers. 0.1.0 has no data_dir.
func peerMemory(b *build) object {
	if b.since("0.2.0") {
		return nil
	}
	return object{"snapshot_path": "snapshot"}
}

// view returns the JSON of a command, which must print all texts. For the tree, it uses the client
// of the last release, so that a new field is not missed on the way back.
func (h *host) view(command string, texts ...string) any {
	h.t.Helper()
	client := h.build
	if client == tree {
		client = previous
	}
	return decode[any](h.t, h.client(client, strings.Fields(command)...).ok(h.t, texts...))
}

func same(t *testing.T, what, before, after string) {
	t.Helper()
	if before == "" || before != after {
		t.Errorf("%s was\n%.2000s\nand is now\n%.2000s", what, before, after)
	}
}

// keeps requires each value of some JSON in a later view, except those of the ignored fields. The
// client of a later release may print more fields.
func keeps(t *testing.T, what string, before, after any, ignored ...string) {
	t.Helper()
	for _, loss := range losses(what, before, after, ignored) {
		t.Error(loss)
	}
}

func losses(name string, before, after any, ignored []string) (found []string) {
	switch before := before.(type) {
	case object:
		if after, ok := after.(object); ok {
			for key, value := range before {
				if !slices.Contains(ignored, key) {
					found = append(found, losses(name+"."+key, value, after[key], ignored)...)
				}
			}
			return found
		}
	case []any:
		if after, ok := after.([]any); ok && len(after) == len(before) {
			for i := range before {
				found = append(found, losses(fmt.Sprintf("%s[%d]", name, i), before[i], after[i], ignored)...)
			}
			return found
		}
	}

	// Agents print an empty value in either way, depending on whether they have restarted.
	empty := func(value any) bool { return value == nil || value == "" }
	if reflect.DeepEqual(before, after) || empty(before) && empty(after) {
		return nil
	}
	return []string{fmt.Sprintf("%s was %.500s, and is now %.500s", name, fmt.Sprint(before), fmt.Sprint(after))}
}

func TestLosses(t *testing.T) {
	const before = `{"a": [1, {"b": 2}], "empty": null, "since": 1}`
	for after, want := range map[string]int{
		`{"a": [1, {"b": 2, "new": 3}], "empty": "", "since": 2}`: 0,
		`{"a": [1, {"b": 3}]}`:    1,
		`{"a": [2, {}]}`:          2,
		`{"a": [1, {"b": 2}, 3]}`: 1,
		`{}`:                      1,
	} {
		if got := losses("", decode[any](t, before), decode[any](t, after), []string{"since"}); len(got) != want {
			t.Errorf("%s: got %q, want %d losses", after, got, want)
		}
	}
}
