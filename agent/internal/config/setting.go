package config

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// setting is a row of the table of settings. The type of its field determines the format of values:
// string, int, time.Duration, bool, []string or map[string]string. A later list is appended to
// earlier ones. A later map replaces earlier values with the same keys.
type setting struct {
	group string // title in the help, if the setting is the first of its group
	key   string // in files, nested as in "mdns.interface"; "" if there is only a flag
	flag  string // "" if there is only a key
	arg   string // placeholder of the value in the help; "" for switches
	help  string // one line, without the default

	field   func(*Config) any // pointer to the field
	initial any               // default; nil is the zero value
	// zero means that 0, "", 0s and false are valid values. Without it, they are ignored, as in
	// Serf.
	zero   bool
	reload bool          // SIGHUP applies a changed value
	given  func(*Config) // called when the setting is given; may be nil

	min, max int64           // of numbers and durations; a max of 0 means no limit
	values   []string        // allowed strings; nil allows all
	check    func(any) error // further condition for the value; may be nil
}

// inverse is a bool for flags such as -disable-compression: true sets the field to false.
type inverse bool

// Default returns the defaults of all settings. NodeName is empty, which means the host name.
func Default() Config {
	var c Config
	for _, s := range settings {
		if s.initial != nil {
			s.merge(&c, s.initial)
		}
	}
	return c
}

// set applies a value that was given.
func (s *setting) set(c *Config, v any) {
	if s.given != nil {
		s.given(c)
	}
	s.merge(c, v)
}

// merge applies a value of the type of the field.
func (s *setting) merge(c *Config, v any) {
	switch field := s.field(c).(type) {
	case *inverse:
		*field = inverse(!v.(bool))
	case *[]string:
		*field = slices.Concat(*field, v.([]string))
	case *map[string]string:
		merged := maps.Clone(*field)
		if merged == nil {
			merged = map[string]string{}
		}
		maps.Copy(merged, v.(map[string]string))
		*field = merged
	default:
		if value := reflect.ValueOf(v); s.zero || !value.IsZero() {
			reflect.ValueOf(field).Elem().Set(value)
		}
	}
}

// value returns the value of the setting in c.
func (s *setting) value(c *Config) any { return reflect.ValueOf(s.field(c)).Elem().Interface() }

// validate checks the value in c.
func (s *setting) validate(c *Config) error {
	var number, low, high any
	n := int64(0)
	value := s.value(c)
	switch v := value.(type) {
	case string:
		if s.values != nil && !slices.Contains(s.values, v) {
			return fmt.Errorf("%s is %q, but must be one of %s", s.key, v, strings.Join(s.values, ", "))
		}
	case int:
		n = int64(v)
		number = v
		low = s.min
		high = s.max
	case time.Duration:
		n = int64(v)
		number = v
		low = time.Duration(s.min)
		high = time.Duration(s.max)
	}
	switch {
	case number != nil && n < s.min:
		return fmt.Errorf("%s is %v, but must be at least %v", s.key, number, low)
	case number != nil && s.max != 0 && n > s.max:
		return fmt.Errorf("%s is %v, but must be at most %v", s.key, number, high)
	case s.check == nil:
		return nil
	}
	if err := s.check(value); err != nil {
		return fmt.Errorf("%s: %w", s.key, err)
	}
	return nil
}

// shown returns the default as the help and the documentation show it; "" if there is none.
func (s *setting) shown() string {
	c := Default()
	switch v := s.value(&c).(type) {
	case []string, map[string]string:
		return ""
	case inverse:
		return strconv.FormatBool(!c.EnableCompression)
	case time.Duration:
		text := v.String()
		for _, zero := range []string{"m0s", "h0m"} {
			if strings.HasSuffix(text, zero) {
				text = strings.TrimSuffix(text, zero[1:])
			}
		}
		return text
	default:
		return fmt.Sprint(v)
	}
}

// usage returns the help with the default.
func (s *setting) usage() string {
	if d := s.shown(); d != "" && d != "false" {
		return s.help + " (default " + d + ")"
	}
	return s.help
}

// parse converts the text of a flag.
func (s *setting) parse(text string) (any, error) {
	switch s.field(new(Config)).(type) {
	case *int:
		n, err := strconv.ParseInt(text, 0, 32)
		if err != nil {
			return nil, errors.New("expected a whole number")
		}
		return int(n), nil
	case *time.Duration:
		d, err := time.ParseDuration(text)
		if err != nil {
			return nil, errors.New(`expected a duration such as "30s"`)
		}
		return d, nil
	case *bool, *inverse:
		b, err := strconv.ParseBool(text)
		if err != nil {
			return nil, errors.New("expected true or false")
		}
		return b, nil
	case *[]string:
		return []string{text}, nil
	case *map[string]string:
		key, value, ok := strings.Cut(text, "=")
		if !ok || key == "" {
			return nil, fmt.Errorf("expected %s", s.arg)
		}
		return map[string]string{key: value}, nil
	}
	return text, nil
}

// convert converts a value from a file. As in Serf, types are strict: a string cannot replace a
// number, nor the reverse. Durations are strings.
func (s *setting) convert(e entry) (any, error) {
	wrong := func(want string) error {
		return fmt.Errorf("'%s' expected %s, got %s", e.key, want, describe(e.value))
	}
	switch s.field(new(Config)).(type) {
	case *int:
		v, ok := e.value.(float64)
		if !ok {
			return nil, wrong("a whole number")
		}
		v = math.Trunc(v)
		if math.Abs(v) > math.MaxInt32 {
			return nil, fmt.Errorf("'%s' is too large: %v", e.key, v)
		}
		return int(v), nil
	case *time.Duration:
		v, ok := e.value.(string)
		if !ok {
			return nil, wrong(`a duration in quotes such as "30s"`)
		}
		if v == "" && !s.zero {
			return time.Duration(0), nil
		}
		d, err := time.ParseDuration(v)
		if err != nil {
			return nil, fmt.Errorf("'%s' expected a duration such as \"30s\": %w", e.key, err)
		}
		return d, nil
	case *bool:
		if v, ok := e.value.(bool); ok {
			return v, nil
		}
		return nil, wrong("true or false")
	case *[]string:
		items, ok := e.value.([]any)
		if !ok {
			return nil, wrong("a list of strings")
		}
		v := make([]string, len(items))
		for i, item := range items {
			if v[i], ok = item.(string); !ok {
				return nil, fmt.Errorf("'%s[%d]' expected a string, got %s", e.key, i, describe(item))
			}
		}
		return v, nil
	case *map[string]string:
		items, ok := e.value.(map[string]any)
		if !ok {
			return nil, wrong("an object of strings")
		}
		v := make(map[string]string, len(items))
		for _, key := range sortedKeys(items) {
			if v[key], ok = items[key].(string); !ok {
				return nil, fmt.Errorf("'%s[%s]' expected a string, got %s", e.key, strings.Trim(strconv.Quote(key), `"`), describe(items[key]))
			}
		}
		return v, nil
	}
	if v, ok := e.value.(string); ok {
		return v, nil
	}
	return nil, wrong("a string")
}

// find returns the setting with a key. It ignores case.
func find(key string) (*setting, bool) {
	for i := range settings {
		if settings[i].key != "" && strings.EqualFold(settings[i].key, key) {
			return &settings[i], true
		}
	}
	return nil, false
}

// isGroup reports whether key is the first part of nested keys, such as "mdns" in "mdns.interface".
func isGroup(key string) bool {
	for i := range settings {
		if group, _, ok := strings.Cut(settings[i].key, "."); ok && strings.EqualFold(group, key) {
			return true
		}
	}
	return false
}
