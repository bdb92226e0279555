package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// entry is a key of a file with its value. For JSON and HCL, the value is nil, bool, float64,
// string, []any or map[string]any.
type entry struct {
	key   string
	line  int // in the file, from 1
	value any
	lines map[string]int // lines of nested values, for definitions; see lineOf
}

// entryError is an error in an entry, with its line.
type entryError struct {
	line int
	err  error
}

func (e *entryError) Error() string { return e.err.Error() }
func (e *entryError) Unwrap() error { return e.err }

func (l *loader) warn(file string, line int, format string, args ...any) {
	l.cfg.warnings = append(l.cfg.warnings, fmt.Sprintf("Warning: '%s' line %d: %s", file, line, fmt.Sprintf(format, args...)))
}

// apply sets the valid entries of a file, and returns the errors of the others. isJSON is true for
// JSON files, which Serf reads, too. If a key occurs twice in such a file, the last value is used,
// as in Serf, and there is a warning.
func (l *loader) apply(file string, isJSON bool, entries []entry) (errs Errors) {
	entries = flatten(entries)
	last := map[string]int{} // the index of the last entry of each setting
	for i, e := range entries {
		last[strings.ToLower(e.key)] = i
	}

	for i, e := range entries {
		if len(errs) > maxErrors {
			break
		}
		if !isPrintable(e.key) {
			e.key = strconv.Quote(e.key) // keeps the error on one line; no setting has such a name
		}

		if handled := l.applySpecial(file, e, &errs); handled {
			continue
		}

		s, ok := findSetting(e.key)
		if !ok {
			errs.add(&entryError{e.line, fmt.Errorf("invalid keys: %s (no such setting)", e.key)})
			continue
		}
		if lastIndex := last[strings.ToLower(e.key)]; lastIndex != i {
			repeat := entries[lastIndex]
			if isJSON {
				l.warn(file, repeat.line, "'%s' is given twice; this value replaces the one in line %d", e.key, e.line)
			} else {
				errs.add(&entryError{repeat.line, fmt.Errorf("'%s' is given twice", repeat.key)})
			}
			continue
		}

		if e.value == nil { // null in JSON means that the setting is not given
			continue
		}
		if value, found := withoutNull(e.value); isJSON && found {
			e.value = value
			l.warn(file, e.line, "'%s' contains null, which counts as empty", e.key)
		}

		v, err := s.convert(e)
		if err != nil {
			errs.add(&entryError{e.line, err})
			continue
		}
		s.set(&l.cfg, v)
		l.noteOrigin(s.key, v, fmt.Sprintf("'%s' line %d", file, e.line))
	}
	return errs
}

// applySpecial handles the entries that are not in the table of settings, and that a file may repeat:
// Consul's keys, services, checks and sites. It returns false for any other entry.
func (l *loader) applySpecial(file string, e entry, errs *Errors) (handled bool) {
	if collected := l.consul.collect(file, e, errs); collected {
		return true
	}
	if isDefinition(e.key) {
		if e.value != nil {
			l.cfg.define(e, errs)
		}
		return true
	}
	if strings.EqualFold(e.key, siteKey) {
		l.cfg.defineSites(e, errs)
		return true
	}
	return false
}

// noteOrigin remembers where a value is set. Several files can add handlers and tags.
func (l *loader) noteOrigin(key string, value any, origin string) {
	l.origins[key] = origin
	switch key {
	case "event_handlers":
		for _, text := range value.([]string) {
			l.origins[handlerKey(text)] = origin
		}
	case "tags", "node_meta", "role":
		l.tagOrigins = append(l.tagOrigins, key+" in "+origin)
	}
}

// handlerKey is the key of one handler in loader.origins.
func handlerKey(text string) string { return "event_handlers " + text }

// withoutNull removes nulls from a list and replaces nulls in an object by empty strings, as Serf
// does. found reports whether there were any.
func withoutNull(value any) (clean any, found bool) {
	switch v := value.(type) {
	case []any:
		items := slices.DeleteFunc(slices.Clone(v), func(item any) bool { return item == nil })
		return items, len(items) < len(v)
	case map[string]any:
		for key, item := range v {
			if item == nil {
				v[key] = ""
				found = true
			}
		}
	}
	return value, found
}

// flatten converts groups such as {"mdns": {"interface": "eth0"}} to entries such as
// mdns.interface.
func flatten(entries []entry) []entry {
	var flat []entry
	for _, e := range entries {
		group, ok := e.value.(map[string]any)
		if !ok || !isGroup(e.key) {
			flat = append(flat, e)
			continue
		}
		for _, key := range sortedKeys(group) {
			flat = append(flat, entry{key: e.key + "." + key, line: e.line, value: group[key]})
		}
	}
	return flat
}

// describe returns the type of a value for error messages. It does not contain the value, which may
// be a secret.
func describe(v any) string {
	switch v.(type) {
	case nil:
		return "null"
	case bool:
		return "true or false"
	case float64:
		return "a number"
	case string:
		return "a string"
	case []any:
		return "a list"
	case map[string]any:
		return "an object"
	}
	return strings.TrimPrefix(fmt.Sprintf("%T", v), "*")
}

func isPrintable(key string) bool {
	return !strings.ContainsFunc(key, func(r rune) bool { return !unicode.IsPrint(r) })
}
