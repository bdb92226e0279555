package kv

import "testing"

func TestStampsMatchOnlyForTheSameEntry(t *testing.T) {
	t.Parallel()
	changed := func(change func(*Entry)) Stamp {
		e := sample()
		change(e)
		return e.Stamp()
	}
	stamp := sample().Stamp()
	for name, tt := range map[string]struct {
		other Stamp
		want  bool
	}{
		"the same entry":             {sample().Stamp(), true},
		"no checksum":                {Stamp{Version: stamp.Version}, true},
		"no checksum, other version": {Stamp{Version: stamp.Version + 1}, false},
		"another version":            {changed(func(e *Entry) { e.Version++ }), false},
		"another writer":             {changed(func(e *Entry) { e.Writer = "web-2" }), false},
		"another value":              {changed(func(e *Entry) { e.Value = nil }), false},
		"a deletion":                 {changed(func(e *Entry) { e.Deleted = true }), false},
		"no entry":                   {(*Entry)(nil).Stamp(), false},
	} {
		if stamp.Matches(tt.other) != tt.want || tt.other.Matches(stamp) != tt.want {
			t.Errorf("%s: want %t in both directions", name, tt.want)
		}
	}
}
