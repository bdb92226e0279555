package cli

import (
	"fmt"
	"strings"
)

// ShowSessions requests all sessions of a process.
func ShowSessions() Command { return build("show sess", nil) }

// ShutdownSession closes a session by its ID.
func ShutdownSession(id string) Command { return build("shutdown session", nil, id) }

// InWorker makes a master pass the command to one of its workers, which may be an old one.
func (c Command) InWorker(pid int) Command {
	c.text = fmt.Sprintf("@!%d %s", pid, c.text)
	return c
}

// ParseSessions returns the IDs in `show sess` by server.
func ParseSessions(reply string) (map[Ref][]string, error) {
	ids := map[Ref][]string{}
	for line := range strings.Lines(strings.TrimSpace(reply)) {
		id, rest, _ := strings.Cut(line, ": ")
		if !strings.HasPrefix(id, "0x") {
			return nil, fmt.Errorf("%w: show sess has the line %.80q", ErrFormat, line)
		}
		var ref Ref
		for word := range strings.FieldsSeq(rest) {
			switch key, value, _ := strings.Cut(word, "="); key {
			case "be":
				ref.Backend = value
			case "srv":
				ref.Server = value
			}
		}
		ids[ref] = append(ids[ref], id)
	}
	return ids, nil
}
