package access

import (
	"slices"
	"testing"
)

func TestNamesOfLevels(t *testing.T) {
	t.Parallel()
	names := []string{"none", "read", "write", "operate"}
	if !slices.Equal(Levels(), names) {
		t.Errorf("got %q", Levels())
	}
	for i, want := range []Level{None, Read, Write, Operate} {
		if got, err := ParseLevel(names[i]); got != want || err != nil || want.String() != names[i] {
			t.Errorf("%s: got %v, %v", names[i], got, err)
		}
	}

	for _, name := range []string{"", "admin", "Read", "read "} {
		if got, err := ParseLevel(name); got != None || err == nil {
			t.Errorf("%q: got %v, %v", name, got, err)
		}
	}
}
