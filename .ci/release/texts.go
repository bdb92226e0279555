package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
)

// writeTexts writes what the programs print about themselves: manual pages and scripts for shells.
func (r *release) writeTexts(host platform) error {
	gossip := func(args ...string) (string, error) { return output(r.program(host, "gossip"), args...) }
	var manual strings.Builder
	var describe func(help string) error
	describe = func(help string) error {
		for _, name := range commandsIn(help) {
			text, err := gossip(append([]string{"help"}, strings.Fields(name)...)...)
			if err != nil {
				return err
			}
			fmt.Fprintf(&manual, ".SH %q\n%s", strings.ToUpper("gossip "+name), roff(text))
			if err := describe(text); err != nil {
				return err
			}
		}
		return nil
	}
	overview, err := gossip("help")
	if err != nil {
		return err
	}
	manual.WriteString(r.manualHead("gossip", "service discovery without servers") + roff(overview))
	if err := describe(overview); err != nil {
		return err
	}
	lbsync, err := output(r.program(host, "gossip-lbsync"), "help")
	if err != nil {
		return err
	}
	for _, program := range []string{"gossip", "gossip-lbsync"} {
		for _, shell := range []string{"bash", "fish"} {
			script, err := output(r.program(host, program), "completion", shell)
			if err == nil {
				err = r.writeText(program+"."+shell, script+"\n")
			}
			if err != nil {
				return err
			}
		}
	}
	return errors.Join(
		r.writeText("gossip.1", manual.String()),
		r.writeText("gossip-lbsync.1", r.manualHead("gossip-lbsync", "updates load balancers when members change")+roff(lbsync)),
	)
}

func (r *release) writeText(name, text string) error {
	return os.WriteFile(r.text(name), []byte(text), 0o644)
}

func (r *release) manualHead(name, summary string) string {
	return fmt.Sprintf(".TH %s 1 %s \"gossip %s\"\n.SH NAME\n%s \\- %s\n.SH DESCRIPTION\n",
		strings.ToUpper(name), r.time.Format("2006-01-02"), r.version, name, summary)
}

// commandList matches the subcommands of a command, or the commands of one task in the overview.
var commandList = regexp.MustCompile(`(?m)^(?:Commands:\n|[A-Z][a-z ]+:)\n((?:  .*(?:\n|\z))+)`)

// commandsIn returns the names of the commands that a help text lists.
func commandsIn(help string) []string {
	var names []string
	for _, list := range commandList.FindAllStringSubmatch(help, -1) {
		for line := range strings.Lines(list[1]) {
			name, _, _ := strings.Cut(strings.TrimSpace(line), "  ")
			names = append(names, name)
		}
	}
	return names
}

// listItem is a line of a list in a help text: an option or a command, and its description.
var listItem = regexp.MustCompile(`^(\S.*?) {2,}(\S.*)$`)

// roff formats a help text for a manual page.
func roff(help string) string {
	var b strings.Builder
	inList := false
	for line := range strings.Lines(help) {
		text := strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(strings.TrimSpace(line))
		indent := len(line) - len(strings.TrimLeft(line, " "))
		item := listItem.FindStringSubmatch(text)
		switch {
		case text == "":
			inList = false
			b.WriteString(".PP\n")
		case indent == 0 && strings.HasSuffix(text, ":"):
			fmt.Fprintf(&b, ".SS %s\n", strings.TrimSuffix(text, ":"))
		case item != nil:
			inList = true
			fmt.Fprintf(&b, ".TP\n\\fB%s\\fR\n%s\n", item[1], item[2])
		case inList && indent == 2: // the description follows in the next line
			fmt.Fprintf(&b, ".TP\n\\fB%s\\fR\n", text)
		case indent <= 2 || indent > 8: // a paragraph, or more of an item's description
			b.WriteString(`\&` + text + "\n")
		default: // an example
			b.WriteString(".br\n" + `\&` + text + "\n")
		}
	}
	return b.String()
}
