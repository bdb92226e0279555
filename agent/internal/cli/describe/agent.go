package describe

import (
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli/output"
)

// Findings writes findings in columns, each with its remedy in the next line.
func Findings(findings []api.Finding) string {
	var b strings.Builder
	line := func(level api.Level, check, text string) {
		fmt.Fprintf(&b, "%-8s %-8s %s\n", level, output.Clean(check), output.Clean(strings.Join(strings.Fields(text), " ")))
	}
	for _, f := range findings {
		line(f.Level, f.Check, f.Text)
		if f.Remedy != "" {
			line("", "", "-> "+f.Remedy)
		}
	}
	return b.String()
}

// DNSAddrs lists the addresses of a DNS server.
func DNSAddrs(listening, waiting []string) string {
	for _, addr := range waiting {
		listening = append(listening, "waiting for "+addr)
	}
	return strings.Join(listening, ", ")
}
