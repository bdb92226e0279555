package ports

import (
	"strings"
	"testing"
	"time"
)

func TestVacancy(t *testing.T) {
	t.Parallel()
	free := func(seconds int) string { return strings.Repeat(".", seconds) }
	for name, tt := range map[string]struct {
		tests string // one each second; x means taken
		want  int    // the first that lets the agent take the address, or -1
	}{
		"the other program runs":     {"xxxx", -1},
		"it has stopped":             {"xx" + free(20), 17},
		"it restarts twice":          {"x" + free(10) + "x" + free(10) + "x", -1},
		"it restarts and then stops": {"x" + free(10) + "x" + free(20), 27},
	} {
		var v Vacancy
		got := -1
		for i, result := range tt.tests {
			if v.Observe(time.Unix(int64(1000+i), 0), result == 'x') && got < 0 {
				got = i
			}
		}
		if got != tt.want {
			t.Errorf("%s: the agent takes the address at test %d, want %d", name, got, tt.want)
		}
	}
}
