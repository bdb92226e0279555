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

// strictFields makes each unknown field of a definition an error, even one without a value.
const strictFields = true

// isDefinition reports whether a key contains definitions of services or checks. Such keys can be
// repeated: all definitions are used.
func isDefinition(key string) bool {
	return slices.Contains([]string{"service", "services", "check", "checks"}, strings.ToLower(key))
}

// define adds the services or checks of an entry, which has one object or a list of them. It adds
// the errors of invalid ones to errs, with the line of the wrong field if that is known.
func (c *Config) define(e entry, errs *Errors) {
	items, ok := e.value.([]any)
	if !ok {
		items = []any{e.value}
	}

	for i, item := range items {
		path := fmt.Sprintf("[%d]", i)
		object, ok := item.(map[string]any)
		if !ok {
			errs.add(&entryError{e.lineOf(path), fmt.Errorf("'%s' expected an object, got %s", e.key, describe(item))})
			continue
		}

		var err error
		if strings.HasPrefix(strings.ToLower(e.key), "service") {
			err = c.addService(object)
		} else {
			err = c.addCheck(object)
		}
		if err != nil {
			if fieldErr, ok := errors.AsType[*definition.FieldError](err); ok && fieldErr.Path != "" {
				path += "." + fieldErr.Path
			}
			errs.add(&entryError{e.lineOf(path), err})
		}
	}
}

func (c *Config) addService(object map[string]any) error {
	s, err := definition.ServiceFromObject(object, strictFields)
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

// ServiceObject returns the fields of the one service in a JSON text. The text is either the service
// itself, as in {"name": "web"}, or has an outer key, as in {"service": {"name": "web"}}. As in a
// configuration file, a repeated key is an error.
func ServiceObject(src []byte) (object map[string]any, err error) {
	if err := jsontext.Unmarshal(src, &object); err != nil {
		return nil, err
	}

	fail := func(err error) (map[string]any, error) {
		if at, ok := errors.AsType[*entryError](err); ok {
			return nil, fmt.Errorf("line %d: %w", at.line, err)
		}
		return object, err
	}

	entries, err := parseJSON(src)
	if err != nil {
		return fail(err)
	}
	hasOuterKey := slices.ContainsFunc(entries, func(e entry) bool {
		return strings.EqualFold(e.key, "service") || strings.EqualFold(e.key, "services")
	})
	if hasOuterKey {
		return unwrapService(entries)
	}

	// The whole text is the service. jsonLines is called only to find repeated keys in it.
	if _, err := jsonLines(src, 1); err != nil {
		return fail(err)
	}
	return object, nil
}

// unwrapService returns the fields below the outer key "service" or "services". That key must be the
// only entry, and must have one object, or a list of one object.
func unwrapService(entries []entry) (map[string]any, error) {
	if len(entries) != 1 {
		return nil, ErrNotOneService
	}
	value := entries[0].value
	if list, ok := value.([]any); ok && len(list) == 1 {
		value = list[0]
	}
	object, ok := value.(map[string]any)
	if !ok {
		return nil, ErrNotOneService
	}
	return object, nil
}

// checkID returns an error if there is a check with the ID, in any service.
func (c *Config) checkID(id string) error {
	same := func(other definition.Check) bool { return other.ID == id }
	inService := func(s definition.Service) bool { return slices.ContainsFunc(s.Checks, same) }
	if slices.ContainsFunc(c.Checks, same) || slices.ContainsFunc(c.Services, inService) {
		return fmt.Errorf("there are two checks with the ID %q; give each its own 'id'", id)
	}
	return nil
}

func (c *Config) addCheck(object map[string]any) error {
	check, err := definition.CheckFromObject(object, strictFields)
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
	path = withoutIndexZero(path)
	for path != "" {
		if line, ok := e.lines[path]; ok {
			return line
		}
		path = path[:strings.LastIndexAny(path, ".[")] // the enclosing value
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

// withoutIndexZero removes the index [0] from a path. So the first of several blocks has the same path
// as a single block.
func withoutIndexZero(path string) string { return strings.ReplaceAll(path, "[0]", "") }

// jsonLines maps the path of each value in a valid JSON text to its line, for error messages. Paths
// leave out the index [0], so that the first item of a list is found like a single value. line is
// the line of the first byte. A repeated key in an object is an error, because only its last value
// would be used.
func jsonLines(src []byte, line int) (map[string]int, error) {
	dec := json.NewDecoder(bytes.NewReader(src))
	lines := map[string]int{}

	// next reads a token, and advances line to it.
	seen := 0 // line includes the line feeds before this offset
	next := func() json.Token {
		token, _ := dec.Token()
		end := int(dec.InputOffset())
		line += bytes.Count(src[seen:end], []byte("\n"))
		seen = end
		return token
	}

	// walk reads one value, with all values in it. The first line recorded for a path stays, so the
	// value of a key has the line of that key.
	var walk func(path string) error
	walk = func(path string) error {
		token := next()
		if at := withoutIndexZero(path); lines[at] == 0 {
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
				lines[withoutIndexZero(at)] = line
				if err := walk(at); err != nil {
					return err
				}
			}
			next() // the closing brace
		case json.Delim('['):
			for i := 0; dec.More(); i++ {
				if err := walk(itemPath(path, i)); err != nil {
					return err
				}
			}
			next() // the closing bracket
		}
		return nil
	}
	return lines, walk("")
}
