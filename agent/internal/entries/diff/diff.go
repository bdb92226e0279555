// Package diff shows people how two values of an entry differ. It is pure.
package diff

import (
	"bytes"
	"fmt"
	"strings"
	"unicode/utf8"

	unified "github.com/rogpeppe/go-internal/diff"

	"github.com/gossip/gossip/agent/internal/system/safetext"
)

// Text returns a unified diff, one sentence for binary values, or "" if the values are equal. The
// result is safe for a terminal: control characters other than tabs are escaped.
func Text(oldName string, old []byte, newName string, next []byte) string {
	oldName = safetext.Line(oldName)
	newName = safetext.Line(newName)
	switch {
	case bytes.Equal(old, next):
		return ""
	case binary(old) || binary(next):
		return fmt.Sprintf("Binary values differ: %s has %d bytes, %s has %d bytes\n", oldName, len(old), newName, len(next))
	}

	// The first line only repeats the names.
	whole := string(unified.Diff(oldName, old, newName, next))
	_, text, _ := strings.Cut(whole, "\n")
	var out strings.Builder
	for line := range strings.Lines(text) {
		out.WriteString(safetext.Line(strings.TrimSuffix(line, "\n")) + "\n")
	}
	return out.String()
}

func binary(value []byte) bool { return !utf8.Valid(value) || bytes.IndexByte(value, 0) >= 0 }
