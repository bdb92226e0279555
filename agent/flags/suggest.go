package flags

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// maxSuggestions limits the names in one suggestion.
const maxSuggestions = 3

// Suggest returns the end of a message about an unknown word, such as `; did you mean "status"?`.
// It suggests the names with the smallest edit distance, or else those that begin with the word. It
// returns "" if there are none, or more than three.
func Suggest(word string, names []string) string {
	typed := []rune(strings.ToLower(word))

	// Allow one edit for every three characters, and at most two: short words resemble too many
	// others. The limit falls when a closer name is found.
	length := len(strings.TrimLeft(string(typed), "-"))
	maxDistance := min(length/3, 2)

	var similar, withPrefix []string
	unique := slices.Compact(slices.Sorted(slices.Values(names)))
	for _, name := range unique {
		lower := []rune(strings.ToLower(name))
		if name == word {
			continue
		}
		if len(typed) > 2 && strings.HasPrefix(string(lower), string(typed)) {
			withPrefix = append(withPrefix, strconv.Quote(name))
		}

		lengthDiff := max(len(lower)-len(typed), len(typed)-len(lower))
		if lengthDiff > maxDistance {
			continue // the distance is at least as large
		}
		switch d := distance(typed, lower); {
		case d < maxDistance:
			maxDistance = d
			similar = []string{strconv.Quote(name)}
		case d == maxDistance:
			similar = append(similar, strconv.Quote(name))
		}
	}

	if len(similar) == 0 {
		similar = withPrefix
	}
	if len(similar) == 0 || len(similar) > maxSuggestions {
		return ""
	}
	return fmt.Sprintf("; did you mean %s?", strings.Join(similar, " or "))
}

// distance counts the insertions, deletions, replacements and swaps of neighbours that turn a into b.
func distance(a, b []rune) int {
	// This is the table of the Damerau-Levenshtein algorithm, of which only the last three rows are
	// kept. After round i, row[j] is the distance between a[:i+1] and b[:j].
	twoAbove := make([]int, len(b)+1)
	above := make([]int, len(b)+1)
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}

	for i := range a {
		twoAbove, above, row = above, row, twoAbove // reuse the oldest row
		row[0] = i + 1
		for j := range b {
			if a[i] == b[j] {
				row[j+1] = above[j]
				continue
			}

			row[j+1] = min(above[j+1], row[j], above[j]) + 1 // delete, insert or replace
			swapped := i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j]
			if swapped {
				row[j+1] = min(row[j+1], twoAbove[j-1]+1)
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
