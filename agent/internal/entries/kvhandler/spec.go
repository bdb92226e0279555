package kvhandler

import (
	"fmt"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// Spec is a configured handler.
type Spec struct {
	Text     string   // as configured; it identifies the handler in the file of entries
	Prefixes []string // of the keys
	Command  string
	Splay    time.Duration // the script starts after a random part of it
}

const (
	entryElement = "entry:"
	splayElement = "splay:"
)

// SpecError means that a handler is not configured correctly.
type SpecError struct {
	Text   string
	Reason string
}

func (e *SpecError) Error() string {
	return fmt.Sprintf("invalid entry handler %q: %s; write entry:PREFIX=COMMAND, for example entry:app/=./apply, "+
		"or entry:app/,splay:30s=./apply", e.Text, e.Reason)
}

// Split takes the entry handlers out of a list of event handlers. The error is a *SpecError.
func Split(texts []string) (specs []Spec, others []string, err error) {
	for _, text := range texts {
		filter, command, _ := strings.Cut(text, "=")
		if !strings.Contains(","+filter, ","+entryElement) {
			others = append(others, text)
			continue
		}
		s := Spec{Text: text, Command: command}
		for element := range strings.SplitSeq(filter, ",") {
			if prefix, ok := strings.CutPrefix(element, entryElement); ok {
				s.Prefixes = append(s.Prefixes, prefix)
				continue
			}
			splay, ok := strings.CutPrefix(element, splayElement)
			if !ok {
				return nil, nil, &SpecError{text, fmt.Sprintf("%q cannot be combined with entries", element)}
			}
			if s.Splay, err = time.ParseDuration(splay); err != nil || s.Splay < 0 {
				return nil, nil, &SpecError{text, fmt.Sprintf("%q is not a duration", splay)}
			}
		}
		if strings.TrimSpace(command) == "" {
			return nil, nil, &SpecError{text, "the command is missing"}
		}
		specs = append(specs, s)
	}
	return specs, others, nil
}

// prefix returns one that all its keys have.
func (s Spec) prefix() string {
	if len(s.Prefixes) == 1 {
		return s.Prefixes[0]
	}
	return ""
}

// matches reports whether the handler runs for a key. The agents' own keys need a prefix of their own.
func (s Spec) matches(key string) bool {
	for _, prefix := range s.Prefixes {
		if strings.HasPrefix(key, prefix) && !kv.Hidden(prefix, key) {
			return true
		}
	}
	return false
}
