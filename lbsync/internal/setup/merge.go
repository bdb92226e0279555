package setup

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// span is a range of lines in a file, from 0 and without the end.
type span struct{ from, to int }

func linesOf(text string) []string { return slices.Collect(strings.Lines(text)) }

func (c change) lines() []string { return linesOf(string(c.next)) }

func (c change) whole() span { return span{0, len(c.lines())} }

// sameLine ignores indentation and line ends.
func sameLine(a, b string) bool { return slices.Equal(strings.Fields(a), strings.Fields(b)) }

func blank(line string) bool { return strings.TrimSpace(line) == "" }

// align returns for each line of a its index in b, or -1, by a longest common subsequence.
func align(a, b []string) []int {
	// common[i][j] is the length of the longest common subsequence of a[i:] and b[j:].
	common := make([][]int, len(a)+1)
	common[len(a)] = make([]int, len(b)+1)
	for i := range slices.Backward(a) {
		common[i] = make([]int, len(b)+1)
		for j := range slices.Backward(b) {
			common[i][j] = max(common[i+1][j], common[i][j+1])
			if sameLine(a[i], b[j]) {
				common[i][j] = common[i+1][j+1] + 1
			}
		}
	}

	// Follow the table from the start, and pair the equal lines.
	at := slices.Repeat([]int{-1}, len(a))
	var i, j int
	for i < len(a) && j < len(b) {
		switch {
		case sameLine(a[i], b[j]):
			at[i] = j
			i++
			j++
		case common[i+1][j] >= common[i][j+1]:
			i++
		default:
			j++
		}
	}
	return at
}

// edits returns the lines in a span that are not in the text that init has written there.
func (c change) edits(s span, written string) (edited []string) {
	have := c.lines()[s.from:s.to]
	for i, at := range align(have, linesOf(written)) {
		if at < 0 && !blank(have[i]) {
			edited = append(edited, strings.TrimSpace(have[i]))
		}
	}
	return edited
}

// merge is a three-way merge. The span has the text that init has written, with edits of the user.
// merge applies the difference between written and wanted to it, and keeps the edits. It fails if
// it must replace a line that the user has changed or deleted.
func (c *change) merge(s span, written, wanted string) error {
	have := c.lines()[s.from:s.to]
	old := linesOf(written)
	next := linesOf(wanted)

	// Find each old line in the file and in the wanted text. One more entry stands for the end of
	// the texts, so that the loop also copies what follows the last old line.
	inHave := append(align(old, have), len(have))
	inNext := append(align(old, next), len(next))

	var result []string
	var havePos, nextPos int // the first lines that are not handled yet
	// If init drops a line that the user has changed, pendingConflict holds it until the next line
	// that init keeps. Only there does it show whether init has a replacement, which is an error.
	var pendingConflict string
	for i := range inHave {
		userKeeps := inHave[i] >= 0
		initKeeps := inNext[i] >= 0

		// Copy the lines that the user has added before this one.
		if userKeeps {
			result = append(result, have[havePos:inHave[i]]...)
			havePos = inHave[i] + 1
		}
		if !initKeeps {
			if !userKeeps {
				pendingConflict = strings.TrimSpace(old[i])
			}
			continue
		}

		// Copy the lines that init adds before this one. They replace those that it has just
		// dropped.
		added := next[nextPos:inNext[i]]
		if pendingConflict != "" && len(added) > 0 {
			return fmt.Errorf("init must replace `%s` in %s, but that line was edited; "+
				"restore it, or make the change by hand", pendingConflict, c.path)
		}
		result = append(result, added...)
		nextPos = inNext[i] + 1
		pendingConflict = ""

		// Copy the line itself, with the spacing that it has in the file.
		if userKeeps && i < len(old) {
			result = append(result, have[inHave[i]])
		}
	}
	c.replace(s, result)
	return nil
}

// replace puts lines in the place of a span, with the line ends that the file has.
func (c *change) replace(s span, lines []string) {
	end := "\n"
	if bytes.Contains(c.next, []byte("\r\n")) {
		end = "\r\n"
	}
	for i, line := range lines {
		lines[i] = strings.TrimRight(line, "\r\n") + end
	}
	c.next = []byte(strings.Join(slices.Replace(c.lines(), s.from, s.to, lines...), ""))
}

// find returns where the file has the lines of a text.
func (c change) find(text string) (span, bool) {
	have := c.lines()
	want := linesOf(text)
	for i := 0; len(want) > 0 && i+len(want) <= len(have); i++ {
		if slices.EqualFunc(have[i:i+len(want)], want, sameLine) {
			return span{i, i + len(want)}, true
		}
	}
	return span{}, false
}

// cut removes a paragraph, with the empty line before it.
func (c *change) cut(s span) {
	if s.from > 0 && blank(c.lines()[s.from-1]) {
		s.from--
	}
	c.replace(s, nil)
}

// cutText removes a paragraph, if the file has it.
func (c *change) cutText(text string) bool {
	s, ok := c.find(text)
	if ok {
		c.cut(s)
	}
	return ok
}
