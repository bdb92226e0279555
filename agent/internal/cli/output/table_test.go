package output

import (
	"strings"
	"testing"
)

func TestTable(t *testing.T) {
	t.Parallel()
	huge, key := strings.Repeat("é", 70_000), strings.Repeat("k", 512)
	spaces := func(n int) string { return strings.Repeat(" ", n) }
	for name, tt := range map[string]struct {
		rows           [][]string
		terminal, pipe string
	}{
		"a reversed line": {
			[][]string{{"a\u202e", "1"}, {"b", "2\u202e"}},
			"A        B\n" + `a\u202e  1` + "\n" + `b        2\u202e`,
			"a\u202e  1\nb   2\u202e",
		},
		"a huge cell": {
			[][]string{{huge, "1"}, {"b", "2"}},
			"A" + spaces(81) + "B\n" + strings.Repeat("é", 77) + "...  1\nb" + spaces(81) + "2",
			huge + "  1\nb  2",
		},
		"the longest key": {
			[][]string{{key, "1"}, {"b", "2"}},
			"A" + spaces(81) + "B\n" + key[:77] + "...  1\nb" + spaces(81) + "2",
			key + "  1\nb" + spaces(513) + "2",
		},
		"a long reason in a short row": {
			[][]string{{huge}, {"b", "2"}},
			"A  B\n" + huge + "\nb  2",
			huge + "\nb  2",
		},
	} {
		if got := (Style{Terminal: true}).Table(tt.rows, "A", "B"); got != tt.terminal {
			t.Errorf("%s, on a terminal: got %.300q", name, got)
		}
		if got := (Style{}).Table(tt.rows, "A", "B"); got != tt.pipe {
			t.Errorf("%s, in a pipe: got %.300q", name, got)
		}
	}
}
