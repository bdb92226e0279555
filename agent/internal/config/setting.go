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
	// allowZero means that 0, "" and 0s are valid values. Without it, they are ignored, as in Serf.
	// false is always valid.
	allowZero bool
	reload    bool          // SIGHUP applies a changed value
	given     func(*Config) // called when the setting is given; may be nil
	noDefault bool          // no value has the same effect as omitting the setting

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
	if s.given != nil && !s.ignores(v) {
		s.given(c)
	}
	s.merge(c, v)
}

// ignores reports whether a value counts as not given.
func (s *setting) ignores(v any) bool {
	_, isSwitch := v.(bool)
	return !isSwitch && !s.allowZero && reflect.ValueOf(v).IsZero()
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
		if !s.ignores(v) {
			reflect.ValueOf(field).Elem().Set(reflect.ValueOf(v))
		}
	}
}

// value returns the value of the setting in c.
func (s *setting) value(c *Config) any { return reflect.ValueOf(s.field(c)).Elem().Interface() }

// validate checks the value in c against the allowed strings, the range and the check of the setting.
func (s *setting) validate(c *Config) error {
	value := s.value(c)
	switch v := value.(type) {
	case string:
		if s.values != nil && !slices.Contains(s.values, v) {
			return fmt.Errorf("%s is %q, but must be one of %s", s.key, v, strings.Join(s.values, ", "))
		}
	case int:
		if err := checkRange(s, int64(v)); err != nil {
			return err
		}
	case time.Duration:
		if err := checkRange(s, v); err != nil {
			return err
		}
	}

	if s.check == nil {
		return nil
	}
	if err := s.check(value); err != nil {
		return fmt.Errorf("%s: %w", s.key, err)
	}
	return nil
}

// checkRange returns an error if a number or a duration is outside the range of a setting.
func checkRange[T int64 | time.Duration](s *setting, value T) error {
	switch {
	case value < T(s.min):
		return fmt.Errorf("%s is %v, but must be at least %v", s.key, value, T(s.min))
	case s.max != 0 && value > T(s.max):
		return fmt.Errorf("%s is %v, but must be at most %v", s.key, value, T(s.max))
	}
	return nil
}

// defaultText returns the default as the help and the documentation show it; "" if there is none.
func (s *setting) defaultText() string {
	if s.noDefault {
		return ""
	}

	c := Default()
	switch v := s.value(&c).(type) {
	case []string, map[string]string:
		return ""
	case inverse: // -disable-compression, which is the opposite of its field
		return strconv.FormatBool(!c.EnableCompression)
	case time.Duration:
		// Shorten "5m0s" to "5m", and "24h0m0s" to "24h".
		text := v.String()
		if strings.HasSuffix(text, "m0s") {
			text = strings.TrimSuffix(text, "0s")
		}
		if strings.HasSuffix(text, "h0m") {
			text = strings.TrimSuffix(text, "0m")
		}
		return text
	default:
		return fmt.Sprint(v)
	}
}

// usage returns the help with the default.
func (s *setting) usage() string {
	if d := s.defaultText(); d != "" && d != "false" {
		return s.help + " (default " + d + ")"
	}
	return s.help
}

// parse converts the text of a flag to the type of the setting's field. For a list or a map, the
// text is one item.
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
		if v == "" && !s.allowZero { // merge ignores the 0, so "" means that the setting is not given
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
				escapedKey := strings.Trim(strconv.Quote(key), `"`)
				return nil, fmt.Errorf("'%s[%s]' expected a string, got %s", e.key, escapedKey, describe(items[key]))
			}
		}
		return v, nil
	}

	if v, ok := e.value.(string); ok {
		return v, nil
	}
	return nil, wrong("a string")
}

// findSetting returns the setting with a key. It ignores case.
func findSetting(key string) (*setting, bool) {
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
