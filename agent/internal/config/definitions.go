package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/jsontext"
)

// isDefinition reports whether a key contains definitions of services or checks. Such keys can be
// repeated: all definitions are used.
func isDefinition(key string) bool {
	return slices.Contains([]string{"service", "services", "check", "checks"}, strings.ToLower(key))
}

// define adds the services or checks of an entry, and the errors of invalid ones to errs.
func (c *Config) define(e entry, errs *Errors) {
	items, ok := e.value.([]any)
	if !ok {
		items = []any{e.value}
	}
	for i, item := range items {
		object, ok := item.(map[string]any)
		if !ok {
			errs.add(&entryError{e.lineOf(fmt.Sprintf("[%d]", i)), fmt.Errorf("'%s' expected an object, got %s", e.key, describe(item))})
			continue
		}
		var err error
		if strings.HasPrefix(strings.ToLower(e.key), "service") {
			err = c.addService(object)
		} else {
			err = c.addCheck(object)
		}
		if err != nil {
			at := fmt.Sprintf("[%d]", i)
			if mistake := (*definition.FieldError)(nil); errors.As(err, &mistake) && mistake.Path != "" {
				at += "." + mistake.Path
			}
			errs.add(&entryError{e.lineOf(at), err})
		}
	}
}

func (c *Config) addService(object map[string]any) error {
	s, err := definition.ServiceFromObject(object, true)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(c.Services, func(other definition.Service) bool { return other.ID == s.ID }) {
		return fmt.Errorf("there are two services with the ID %q; give each instance its own 'id'", s.ID)
	}
	for _, check := range s.Checks {
		if err := c.checkID(check.ID); err != nil {
			return err
		}
	}
	c.Services = append(c.Services, s)
	return nil
}

// ErrNotOneService means that a text has several services, or settings beside its service.
var ErrNotOneService = errors.New("expected one service and nothing else")

// ServiceObject returns the fields of the service in a JSON text, with or without the outer "service".
// As in a configuration file, a repeated key is an error.
func ServiceObject(src []byte) (object map[string]any, err error) {
	if err := jsontext.Unmarshal(src, &object); err != nil {
		return nil, err
	}
	entries, err := parseJSON(src)
	isService := func(e entry) bool {
		return strings.EqualFold(e.key, "service") || strings.EqualFold(e.key, "services")
	}
	if err == nil && slices.ContainsFunc(entries, isService) {
		value := entries[0].value
		if list, ok := value.([]any); ok && len(list) == 1 {
			value = list[0]
		}
		if inner, ok := value.(map[string]any); ok && len(entries) == 1 {
			return inner, nil
		}
		return nil, ErrNotOneService
	}
	if err == nil {
		_, err = jsonLines(src, 1)
	}
	if at, ok := errors.AsType[*entryError](err); ok {
		return nil, fmt.Errorf("line %d: %w", at.line, err)
	}
	return object, err
}

// checkID returns an error if there is a check with the ID, in any service.
func (c *Config) checkID(id string) error {
	same := func(other definition.Check) bool { return other.ID == id }
	if slices.ContainsFunc(c.Checks, same) || slices.ContainsFunc(c.Services, func(s definition.Service) bool { return slices.ContainsFunc(s.Checks, same) }) {
		return fmt.Errorf("there are two checks with the ID %q; give each its own 'id'", id)
	}
	return nil
}

func (c *Config) addCheck(object map[string]any) error {
	check, err := definition.CheckFromObject(object, true)
	if err != nil {
		return err
	}
	if err := c.checkID(check.ID); err != nil {
		return err
	}
	c.Checks = append(c.Checks, check)
	return nil
}

// lineOf returns the line of a nested value, such as "[1].check.interval". If it is not known, it
// returns the line of the innermost known value that contains it.
func (e entry) lineOf(path string) int {
	for path = withoutFirst(path); path != ""; path = path[:strings.LastIndexAny(path, ".[")] {
		if line, ok := e.lines[path]; ok {
			return line
		}
	}
	return e.line
}

// maxPath limits the paths of entry.lines, because each value repeats the keys above it. lineOf does
// not find a value whose path was cut.
const maxPath = 200

func keyPath(outer, key string) string {
	return outer[:min(len(outer), maxPath)] + "." + key[:min(len(key), maxPath)]
}

func itemPath(outer string, i int) string {
	return outer[:min(len(outer), maxPath)] + "[" + strconv.Itoa(i) + "]"
}

// withoutFirst removes the index [0] from a path. So the first of several blocks has the same path
// as a single block.
func withoutFirst(path string) string { return strings.ReplaceAll(path, "[0]", "") }

// jsonLines returns the line of each value in a valid JSON text, by path. line is the line of the
// first byte. A repeated key in an object is an error, because only its last value would be used.
func jsonLines(src []byte, line int) (map[string]int, error) {
	dec := json.NewDecoder(bytes.NewReader(src))
	lines := map[string]int{}
	seen := 0 // line includes the line feeds before this offset
	next := func() json.Token {
		token, _ := dec.Token()
		end := int(dec.InputOffset())
		line += bytes.Count(src[seen:end], []byte("\n"))
		seen = end
		return token
	}
	var walk func(path string) error
	walk = func(path string) error {
		token := next()
		if at := withoutFirst(path); lines[at] == 0 {
			lines[at] = line
		}
		switch token {
		case json.Delim('{'):
			keys := map[json.Token]bool{}
			for dec.More() {
				key := next()
				if keys[key] {
					return &entryError{line, fmt.Errorf("%q is given twice; put the values into a list", key)}
				}
				keys[key] = true
				at := keyPath(path, fmt.Sprint(key))
				lines[withoutFirst(at)] = line
				if err := walk(at); err != nil {
					return err
				}
			}
			next()
		case json.Delim('['):
			for i := 0; dec.More(); i++ {
				if err := walk(itemPath(path, i)); err != nil {
					return err
				}
			}
			next()
		}
		return nil
	}
	return lines, walk("")
}
