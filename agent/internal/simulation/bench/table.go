//go:build linux

package bench

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"
)

// table has the results of a section, with a column for each program. Safe for concurrent use.
type table struct {
	mu     sync.Mutex
	rows   []row
	peers  []string
	values map[cell][]float64
	notes  []string
}

type row struct {
	what, unit string
	target     target
}

type cell struct{ what, program string }

// target is the limit for the median of gossip. The zero value means that there is none.
type target struct {
	set  bool
	most float64
	of   string // most is relative to the median of this program
	in   string // the row with that median; empty for the same row
}

var noTarget target

func atMost(v float64) target { return target{set: true, most: v} }

func relative(v float64, peer string) target { return target{set: true, most: v, of: peer} }

// inRow returns the target with the peer's median of another row.
func (t target) inRow(what string) target {
	t.in = what
	return t
}

// peerCell returns the cell with which a row is compared.
func (r row) peerCell() cell { return cell{cmp.Or(r.target.in, r.what), r.target.of} }

// put adds values to a cell.
func (t *table) put(program, what, unit string, goal target, values ...float64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := row{what: what, unit: unit, target: goal}
	if !slices.Contains(t.rows, r) {
		t.rows = append(t.rows, r)
	}
	if program != gossip && !slices.Contains(t.peers, program) {
		t.peers = append(t.peers, program)
	}
	if t.values == nil {
		t.values = map[cell][]float64{}
	}
	t.values[cell{what, program}] = append(t.values[cell{what, program}], values...)
}

// add adds values of gossip.
func (t *table) add(what, unit string, goal target, values ...float64) {
	t.put(gossip, what, unit, goal, values...)
}

// increase adds n to a cell that has one value. A median would hide the trials that are not 0.
func (t *table) increase(program, what string, goal target, n float64) {
	t.put(program, what, "", goal, n)
	t.mu.Lock()
	defer t.mu.Unlock()
	if v := t.values[cell{what, program}]; len(v) > 1 {
		t.values[cell{what, program}] = append([]float64{v[0] + v[1]}, v[2:]...)
	}
}

// note adds a sentence below the table, once.
func (t *table) note(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if text := fmt.Sprintf(format, args...); !slices.Contains(t.notes, text) {
		t.notes = append(t.notes, text)
	}
}

// String returns Markdown with the targets, which are for developers.
func (t *table) String() string { return t.markdown("target", t.verdict) }

// page returns Markdown for the manual.
func (t *table) page() string { return t.markdown("ratio", t.ratio) }

// markdown returns the table, with a column for each program, and then the notes. An extra column
// has the heading extraTitle, and gets its cells from extraCell. It is left out if all are empty.
func (t *table) markdown(extraTitle string, extraCell func(row) string) string {
	var out strings.Builder
	line := func(cells []string) { fmt.Fprintf(&out, "| %s |\n", strings.Join(cells, " | ")) }
	programs := append([]string{gossip}, t.peers...)
	hasExtra := slices.ContainsFunc(t.rows, func(r row) bool { return extraCell(r) != "" })

	if len(t.rows) > 0 {
		head := append([]string{""}, programs...)
		if hasExtra {
			head = append(head, extraTitle)
		}
		line(head)
		line(slices.Repeat([]string{"---"}, len(head)))

		for _, r := range t.rows {
			cells := []string{r.what}
			for _, p := range programs {
				cells = append(cells, summary(t.values[cell{r.what, p}], r.unit))
			}
			if hasExtra {
				cells = append(cells, extraCell(r))
			}
			line(cells)
		}
		out.WriteString("\n")
	}

	for _, n := range t.notes {
		out.WriteString(n + "\n")
	}
	return out.String()
}

// ratio compares gossip with the peer of a row's target.
func (t *table) ratio(r row) string {
	own := t.values[cell{r.what, gossip}]
	peer := t.values[r.peerCell()]
	if len(own) == 0 || len(peer) == 0 || median(peer) == 0 {
		return ""
	}
	return number(median(own)/median(peer)) + " × " + r.target.of
}

// verdict returns the target of a row, and whether gossip meets it, such as "≤ 0.5 × Serf: met
// (0.3)".
func (t *table) verdict(r row) string {
	if !r.target.set {
		return ""
	}

	// A target is an absolute limit, or a multiple of the result of the program r.target.of.
	isRelative := r.target.of != ""
	var text string
	switch {
	case isRelative:
		text = fmt.Sprintf("≤ %s × %s", number(r.target.most), r.target.of)
	case r.target.most == 0:
		text = "0"
	default:
		text = "≤ " + summary([]float64{r.target.most}, r.unit)
	}

	own := t.values[cell{r.what, gossip}]
	peer := []float64{1} // the divisor for an absolute target
	if isRelative {
		peer = t.values[r.peerCell()]
	}

	if len(own) == 0 || len(peer) == 0 {
		return text + ": **not measured**"
	}
	value := median(own) / median(peer)
	if value <= r.target.most {
		text += ": met"
	} else {
		text += ": **missed**"
	}
	if isRelative {
		text += " (" + number(value) + ")"
	}
	return text
}

// summary returns the median and the range.
func summary(v []float64, unit string) string {
	if len(v) == 0 {
		return "–"
	}
	text := strings.TrimSpace(number(median(v)) + " " + unit)
	low := number(slices.Min(v))
	high := number(slices.Max(v))
	if low != high {
		text += " (" + low + "–" + high + ")"
	}
	return text
}

// number returns at least three significant digits.
func number(v float64) string {
	if math.Abs(v) >= 100 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.3g", v)
}

func median(v []float64) float64 {
	s := slices.Sorted(slices.Values(v))
	return (s[(len(s)-1)/2] + s[len(s)/2]) / 2
}

func ms(d time.Duration) float64 { return d.Seconds() * 1000 }
