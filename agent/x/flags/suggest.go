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
	candidates := slices.Compact(slices.Sorted(slices.Values(names)))
	candidates = slices.DeleteFunc(candidates, func(name string) bool { return name == word })

	suggestions := closestNames(typed, candidates)
	if len(suggestions) == 0 && len(typed) > 2 {
		for _, name := range candidates {
			if strings.HasPrefix(strings.ToLower(name), string(typed)) {
				suggestions = append(suggestions, name)
			}
		}
	}
	if len(suggestions) == 0 || len(suggestions) > maxSuggestions {
		return ""
	}

	for i, name := range suggestions {
		suggestions[i] = strconv.Quote(name)
	}
	return fmt.Sprintf("; did you mean %s?", strings.Join(suggestions, " or "))
}

// closestNames returns the names with the smallest edit distance from typed, which is in lower case.
// It returns none if even these differ too much.
func closestNames(typed []rune, names []string) (closest []string) {
	// Allow one edit for every three characters, and at most two: short words resemble too many
	// others. The limit falls when a closer name is found.
	length := len(strings.TrimLeft(string(typed), "-"))
	maxDistance := min(length/3, 2)

	for _, name := range names {
		lower := []rune(strings.ToLower(name))
		lengthDiff := max(len(lower)-len(typed), len(typed)-len(lower))
		if lengthDiff > maxDistance {
			continue // the distance is at least as large
		}
		switch d := distance(typed, lower); {
		case d < maxDistance:
			maxDistance = d
			closest = []string{name}
		case d == maxDistance:
			closest = append(closest, name)
		}
	}
	return closest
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
