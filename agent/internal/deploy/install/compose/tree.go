package compose

import (
	"fmt"
	"path/filepath"
	"strings"
)

// tree is a YAML mapping. Many fields have a short and a long form, and Compose 1 prints both.
type tree = map[string]any

// at returns the value below some keys, or nil.
func at(value any, keys ...string) any {
	for _, key := range keys {
		value = treeAt(value)[key]
	}
	return value
}

func treeAt(value any, keys ...string) tree {
	t, _ := at(value, keys...).(tree)
	return t
}

// textAt returns the scalar below some keys as a text, or "" for any other value.
func textAt(value any, keys ...string) string {
	switch value := at(value, keys...).(type) {
	case nil, tree, []any:
		return ""
	default:
		return fmt.Sprint(value)
	}
}

// listAt returns the list below some keys. A scalar counts as a list with one element.
func listAt(value any, keys ...string) []any {
	if text := textAt(value, keys...); text != "" {
		return []any{text}
	}
	list, _ := at(value, keys...).([]any)
	return list
}

// unescape reverses what "compose config" does to a value.
func unescape(text string) string { return strings.ReplaceAll(text, "$$", "$") }

func absolute(dir, path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, path)
}
