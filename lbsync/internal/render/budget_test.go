package render_test

import (
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/render"
)

// TestBudget is not parallel, because the heap of the process counts.
func TestBudget(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(25))
	const large = "{{$x := printf `%0999999d` 1}}{{$y := printf `%0999999d` 1}}"
	const slow, short = "uses more than 65ms of CPU time", 50 * time.Millisecond
	for name, tt := range map[string]struct {
		text string
		time time.Duration
		err  string
	}{
		"function in a loop":  {"{{range 1000000000}}{{$y = upper $x}}{{end}}", short, slow},
		"comparison":          {"{{range 1000000000}}{{if eq $x $y}}{{end}}{{end}}", short, slow},
		"no loop":             {"{{$x" + strings.Repeat(" | html", 5000) + "}}", short, slow},
		"one match":           {"{{regexMatch `(0|00){500}x` $x}}", short, slow},
		"large pattern":       {"{{regexMatch $x ``}}", time.Minute, "larger than 256 KiB"},
		"many groups":         {"{{regexMatch `" + strings.Repeat("(a?)", 3000) + "` `b`}}", time.Minute, "too many groups"},
		"groups and repeats":  {"{{regexMatch `" + strings.Repeat("(a{0,1000})", 70) + "` `b`}}", time.Minute, "too many groups"},
		"some groups":         {"{{regexMatch `" + strings.Repeat("(a?)", 1000) + "` `b`}}", time.Minute, ""},
		"no captures":         {"{{regexMatch `" + strings.Repeat("(?:a?)", 30000) + "` `b`}}", time.Minute, ""},
		"many arguments":      {"{{print" + strings.Repeat(" $x", 5000) + "}}", time.Minute, "larger than"},
		"many widths":         {"{{printf `" + strings.Repeat("%999999d", 5000) + "`" + strings.Repeat(" 1", 5000) + "}}", time.Minute, "larger than"},
		"repeated argument":   {"{{printf `" + strings.Repeat("%[1]s", 5000) + "` $x}}", time.Minute, "larger than"},
		"numbers in a format": {"{{printf `100%%99999999 %-5s 99999999 99999999 99999999 99999999 99999999 %[1]s` `a`}}", time.Minute, ""},
		"kept texts":          {"{{define `a`}}{{template `a` (print .)}}{{end}}{{template `a` $x}}", time.Minute, "keeps more than 128 MiB"},
		"discarded texts":     {"{{range 200}}{{$y = print $x}}{{end}}", time.Minute, ""},
		"long match":          {"{{if not (regexMatch `^0+1$` (slice $x 990000))}}{{fail `no match`}}{{end}}", time.Minute, ""},
	} {
		tmpl, err := render.Parse("t.tmpl", large+tt.text)
		if err != nil {
			t.Fatal(err)
		}
		tmpl.AllowTime(tt.time)
		if _, err := tmpl.Execute(data()); (err == nil) != (tt.err == "") || err != nil && !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%s: got %v, want %q", name, err, tt.err)
		}
	}
}
