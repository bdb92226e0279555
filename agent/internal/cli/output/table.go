package output

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gossip/gossip/agent/internal/system/safetext"
)

// The widest columns, in characters. One long cell would otherwise pad all rows.
const (
	terminalColumn = 80
	// pipeColumn fits each key, and the tags of each member, so their tables look like those of Serf.
	pipeColumn = 512
)

// Columns aligns rows as Serf does: cells are left-justified, two spaces lie between columns, the last
// column is not padded, and the whole ends without white space. It cuts no cell.
func Columns(rows [][]string) string { return align(rows, pipeColumn) }

// Table is Columns for a pipe. A terminal also gets a header, without the names beyond the longest row,
// and its cells are escaped and cut.
func (st Style) Table(rows [][]string, header ...string) string {
	if !st.Terminal || len(rows) == 0 {
		return Columns(rows)
	}

	longest := slices.MaxFunc(rows, func(a, b []string) int { return len(a) - len(b) })
	shown := [][]string{header[:min(len(header), len(longest))]}
	for _, row := range rows {
		shown = append(shown, terminalCells(row))
	}
	return align(shown, terminalColumn)
}

// terminalCells escapes the cells of a row, and cuts them to the width of a column. The last cell stays
// whole: it moves no other cell, and often has a reason or a remedy.
func terminalCells(row []string) []string {
	const ellipsis = "..."
	cells := make([]string, len(row))
	for i, cell := range row {
		cells[i] = safetext.Escape(cell, keepNothing)
		if i < len(row)-1 && utf8.RuneCountInString(cells[i]) > terminalColumn {
			cells[i] = string([]rune(cells[i])[:terminalColumn-len(ellipsis)]) + ellipsis
		}
	}
	return cells
}

// align pads the cells of each column. A cell that is longer than widest moves only the rest of its row.
func align(rows [][]string, widest int) string {
	var widths []int
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			if width := utf8.RuneCountInString(cell); width <= widest {
				widths[i] = max(widths[i], width)
			}
		}
	}

	var b strings.Builder
	for _, row := range rows {
		for i, cell := range row {
			b.WriteString(cell)
			if i < len(row)-1 {
				padding := max(0, widths[i]-utf8.RuneCountInString(cell))
				b.WriteString(strings.Repeat(" ", padding+2))
			}
		}
		b.WriteByte('\n')
	}
	return strings.TrimSpace(b.String())
}
