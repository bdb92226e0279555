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
	at := slices.Repeat([]int{-1}, len(a))
	for i, j := 0, 0; i < len(a) && j < len(b); {
		switch {
		case sameLine(a[i], b[j]):
			at[i] = j
			i = i + 1
			j = j + 1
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

// merge applies the difference between two texts of init to a span, and keeps the edits of the user.
func (c *change) merge(s span, written, wanted string) error {
	have := c.lines()[s.from:s.to]
	old := linesOf(written)
	next := linesOf(wanted)
	inHave := append(align(old, have), len(have))
	inNext := append(align(old, next), len(next))
	var result []string
	var missing string // a line that must go, and that the user has changed
	h := 0
	n := 0
	for i := range inHave {
		if inHave[i] >= 0 {
			result = append(result, have[h:inHave[i]]...)
			h = inHave[i] + 1
		}
		if inNext[i] < 0 {
			if inHave[i] < 0 {
				missing = strings.TrimSpace(old[i])
			}
			continue
		}
		added := next[n:inNext[i]]
		if missing != "" && len(added) > 0 {
			return fmt.Errorf("init must replace `%s` in %s, but that line was edited; restore it, or make the change by hand", missing, c.path)
		}
		result = append(result, added...)
		n = inNext[i] + 1
		missing = ""
		if i < len(old) && inHave[i] >= 0 {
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
