package cli

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/gossip/gossip/agent/internal/cli/output"
)

// Printf writes to standard output. Pipes and files get the exact bytes.
func (c *Env) Printf(format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	if c.Terminal {
		text = output.EscapeControls(text)
	}
	_, err := io.WriteString(c.Stdout, text)
	return err
}

// Print writes value if the format is JSON, and otherwise text.
func (c *Env) Print(f Format, value any, text string) error {
	if f == FormatJSON {
		return c.PrintJSON(value)
	}
	return c.Printf("%s", text)
}

// PrintJSON writes v as Serf writes JSON: indented by two spaces, with <, > and & escaped.
func (c *Env) PrintJSON(v any) error {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return Failed("Encoding error", err)
	}
	return c.Printf("%s\n", text)
}

// PrintLine prints v as JSON on one line.
func (c *Env) PrintLine(v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return Failed("Encoding error", err)
	}
	return c.Printf("%s\n", text)
}

// Reportf writes to standard error. That may be a terminal even if standard output is a pipe, so the
// text is always escaped.
func (c *Env) Reportf(format string, args ...any) {
	fmt.Fprint(c.Stderr, output.EscapeControls(fmt.Sprintf(format, args...)))
}

// Warnf prints a warning to standard error.
func (c *Env) Warnf(format string, args ...any) {
	c.Reportf("Warning: %s\n", fmt.Sprintf(format, args...))
}

// WarnAbout prints each warning on a line of its own.
func (c *Env) WarnAbout(warnings []string) {
	for _, text := range warnings {
		c.Warnf("%s", output.Clean(text))
	}
}

// Notef prints a hint to standard error, so that the output for programs stays the same.
func (c *Env) Notef(format string, args ...any) {
	c.Reportf("Note: %s\n", fmt.Sprintf(format, args...))
}
