package entries

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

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
		{"another version", Status{Version: 8}, false},
	} {
		if got := own.Equals(tt.other.Holding("k")); got != tt.want {
			t.Errorf("%s: equal is %t", tt.name, got)
		}
	}
}

func TestDNSFindingsFitIntoTheAnswer(t *testing.T) {
	t.Parallel()
	const room = 1000
	text := strings.Repeat("x", room/2)
	status := Status{DNS: []api.Finding{{Code: "first", Text: text}, {Code: "second", Text: text}}}
	body, err := status.encode(room)
	if err != nil || len(body) > room || !strings.Contains(string(body), "first") {
		t.Errorf("got %s, %v", body, err)
	}
}
