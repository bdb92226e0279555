package flags

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// mostSuggestions limits the names in one suggestion.
const mostSuggestions = 3

// Suggest returns the end of a message about an unknown word, such as `; did you mean "status"?`.
// It returns "" if no name is similar.
func Suggest(word string, names []string) string {
	typed := []rune(strings.ToLower(word))
	best := min(len(strings.TrimLeft(string(typed), "-"))/3, 2) // short words resemble too many others
	var similar, longer []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		lower := []rune(strings.ToLower(name))
		if name == word {
			continue
		}
		if len(typed) > 2 && strings.HasPrefix(string(lower), string(typed)) {
			longer = append(longer, strconv.Quote(name))
		}
		if max(len(lower)-len(typed), len(typed)-len(lower)) > best {
			continue
		}
		switch d := distance(typed, lower); {
		case d < best:
			best = d
			similar = []string{strconv.Quote(name)}
		case d == best:
			similar = append(similar, strconv.Quote(name))
		}
	}
	if len(similar) == 0 {
		similar = longer
	}
	if len(similar) == 0 || len(similar) > mostSuggestions {
		return ""
	}
	return fmt.Sprintf("; did you mean %s?", strings.Join(similar, " or "))
}

// distance counts the insertions, deletions, replacements and swaps of neighbours that turn a into b.
func distance(a, b []rune) int {
	before := make([]int, len(b)+1)
	above := make([]int, len(b)+1)
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range a {
		before, above, row = above, row, before
		row[0] = i + 1
		for j := range b {
			row[j+1] = min(above[j+1], row[j], above[j]) + 1
			if a[i] == b[j] {
				row[j+1] = above[j]
			} else if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], before[j-1]+1)
			}
		}
	}
	return row[len(b)]
}

// SuggestFlag is Suggest for an error of Parse about an unknown flag. The names have no "-".
func SuggestFlag(err error, names []string) string {
	word, unknown := strings.CutPrefix(err.Error(), "flag provided but not defined: ")
	if !unknown {
		return ""
	}
	dashed := make([]string, len(names))
	for i, name := range names {
		dashed[i] = "-" + name
	}
	return Suggest(word, dashed)
}
