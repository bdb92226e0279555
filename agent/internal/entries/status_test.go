package entries

import "testing"

func TestEqualVersionsOfTwoWriters(t *testing.T) {
	t.Parallel()
	own := Status{Version: 7, Sum: 1}.Holding("k")
	for _, tt := range []struct {
		name  string
		other Status
		want  bool
	}{
		{"the same entry", Status{Version: 7, Sum: 1}, true},
		{"another value", Status{Version: 7, Sum: 2}, false},
		{"an earlier release", Status{Version: 7}, true},
		{"another version", Status{Version: 8}, false},
	} {
		if got := own.Equals(tt.other.Holding("k")); got != tt.want {
			t.Errorf("%s: equal is %t", tt.name, got)
		}
	}
}
