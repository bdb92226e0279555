package deploycmd

import (
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
)

// This file prints the log of a failed deploy. A release with files can print its passwords there,
// and CI systems keep the output of their jobs for readers who lack the deploy key.

// readAtTerminal reports whether a user reads the output, and no job records it. Some CI systems give
// their jobs a terminal, but they set the variable CI.
func readAtTerminal(format cli.Format, terminal bool, getenv func(string) string) bool {
	return format == cli.FormatText && terminal && getenv("CI") == ""
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// deployLogText returns the log with its place. A log without text was withheld.
func deployLogText(log api.DeployLog) string {
	host := output.Clean(log.Host)
	var b strings.Builder
	if log.Text == "" {
		fmt.Fprintf(&b, "The log on %s is not shown, because it can have secrets; -show-log prints it.\n", host)
	} else {
		fmt.Fprintf(&b, "The end of the log on %s:\n", host)
	}

	for line := range strings.Lines(log.Text) {
		fmt.Fprintf(&b, "  %s\n", output.EscapeControls(strings.TrimRight(line, "\r\n")))
	}
	if log.File != "" {
		fmt.Fprintf(&b, "For more, read %s on %s as root.\n", output.Clean(log.File), host)
	}
	return b.String()
}
