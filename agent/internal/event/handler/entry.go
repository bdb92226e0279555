package handler

import (
	"fmt"
	"strings"
	"time"
)

// EntrySpec is a configured handler of entries. Package kvhandler runs it.
type EntrySpec struct {
	Text     string   // as configured; it identifies the handler in the file of entries
	Prefixes []string // of the keys
	Command  string
	Splay    time.Duration // the script starts after a random part of it
}

const (
	entryElement = "entry:"
	splayElement = "splay:"
)

func invalidEntrySpec(text, reason string) error {
	return fmt.Errorf("invalid entry handler %q: %s; write entry:PREFIX=COMMAND, for example entry:app/=./apply, "+
		"or entry:app/,splay:30s=./apply", text, reason)
}

// SplitEntries takes the entry handlers out of a list of event handlers.
func SplitEntries(texts []string) (specs []EntrySpec, others []string, err error) {
	for _, text := range texts {
		filter, command, _ := strings.Cut(text, "=")
		if !strings.Contains(","+filter, ","+entryElement) {
			others = append(others, text)
			continue
		}
		s := EntrySpec{Text: text, Command: command}
		for element := range strings.SplitSeq(filter, ",") {
			if prefix, ok := strings.CutPrefix(element, entryElement); ok {
				s.Prefixes = append(s.Prefixes, prefix)
				continue
			}
			splay, ok := strings.CutPrefix(element, splayElement)
			if !ok {
				return nil, nil, invalidEntrySpec(text, fmt.Sprintf("%q cannot be combined with entries", element))
			}
			s.Splay, err = time.ParseDuration(splay)
			if err != nil || s.Splay < 0 {
				return nil, nil, invalidEntrySpec(text, fmt.Sprintf("%q is not a duration", splay))
			}
		}
		if strings.TrimSpace(command) == "" {
			return nil, nil, invalidEntrySpec(text, "the command is missing")
		}
		specs = append(specs, s)
	}
	return specs, others, nil
}
