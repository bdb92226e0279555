package setup

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
)

// This file finds the options of a frontend or site, and the base of its next merge. The record has
// both, but may be outdated: a user deletes a trusted network, a tool replaces the file, or version
// 0.11.0 adds a host name. The file decides what the load balancer does, so it wins.

// options has a pointer to each field from which a text is rendered, by its name in the record.
type options map[string]any

// optionValues are options as JSON, without those that are zero or empty.
type optionValues map[string]json.RawMessage

func (o options) values() optionValues {
	values := optionValues{}
	for name, pointer := range o {
		field := reflect.ValueOf(pointer).Elem()
		if field.IsZero() || (field.Kind() == reflect.Slice && field.Len() == 0) {
			continue
		}
		values[name], _ = json.Marshal(pointer) // options are texts, numbers and addresses
	}
	return values
}

// set replaces all options. It reports whether the values are valid.
func (o options) set(values optionValues) bool {
	for name, pointer := range o {
		reflect.ValueOf(pointer).Elem().SetZero()
		if value, ok := values[name]; ok && json.Unmarshal(value, pointer) != nil {
			return false
		}
	}
	return true
}

// withEdits returns the recorded options, with the values of those whose lines have changed. inText
// and inFile are what the same reader finds in the recorded text and in the file. So an option that
// the reader does not know keeps its value.
func (w writtenText) withEdits(inText, inFile options) optionValues {
	before := inText.values()
	now := inFile.values()
	merged := optionValues{}
	maps.Copy(merged, w.Options)
	for name := range inFile {
		switch {
		case bytes.Equal(before[name], now[name]):
			// The record is right.
		case now[name] == nil:
			delete(merged, name)
		default:
			merged[name] = now[name]
		}
	}
	return merged
}

// origin has the texts from which a frontend or site may have been made.
type origin struct {
	recorded   string // empty without a record
	rerendered string // what this version writes for the recorded options
	unrecorded string // what the versions without a record wrote for the options in the file
}

// base returns the lines of init in a span of a file: all other lines are edits. current is what this
// version writes for the present options.
//
// That is the recorded text, unless another one fits better. A tool may have put an older section back,
// or init was killed before it saved the record.
func (o origin) base(file change, s span, current string) string {
	texts := []string{o.unrecorded, current}
	if o.recorded != "" {
		texts = slices.Insert(texts, 0, o.withOptionsOf(current))
	}
	texts = slices.Compact(texts)

	best := texts[0]
	for _, text := range texts[1:] {
		if file.fitsBetter(s, text, best) {
			best = text
		}
	}
	return best
}

// withOptionsOf returns the recorded text, with the lines of the options that have changed since.
func (o origin) withOptionsOf(current string) string {
	if o.recorded == o.rerendered {
		return current
	}
	text := change{next: []byte(o.recorded)}
	if text.merge(text.whole(), o.rerendered, current) != nil {
		return o.recorded // these lines had another form, and count as edits
	}
	return string(text.next)
}

// fitsBetter reports whether text a explains more lines of a span than text b, and also leaves fewer
// differences in all. Deleted lines alone do not count against b, or init would write them again.
func (c change) fitsBetter(s span, a, b string) bool {
	explained := len(c.edits(s, b)) - len(c.edits(s, a))
	missing := len(linesOf(a)) - len(linesOf(b)) - explained // further lines of a that the span lacks
	return explained > 0 && explained > missing
}
