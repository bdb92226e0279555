package format

import (
	"errors"
	"strings"
	"testing"
)

func TestCheckJSON(t *testing.T) {
	for data, newer := range map[string]bool{
		`{}`:                        false,
		`{"format":1}`:              false,
		`{"format":2}`:              false,
		`{"format":3}`:              true,
		`{"list":[1], "format": 3}`: true,
		`{"inner":{"format":3}}`:    false,
		`{"format":{"weight":3}}`:   false,
		`[3]`:                       false,
		`{"list":`:                  false,
	} {
		err := CheckJSON("state.json", []byte(data), 2)
		got, ok := errors.AsType[*NewerError](err)
		if ok != newer || (err != nil) != newer || ok && *got != (NewerError{"state.json", 3, 2}) {
			t.Errorf("%s: got %v; want an error for a newer format: %v", data, err, newer)
		}
	}
}

func TestErrorSaysWhatToDo(t *testing.T) {
	text := Check("/data/kv.db", 7, 2).Error()
	for _, want := range []string{"/data/kv.db", "version 7", "version 2", "upgrade"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q lacks %q", text, want)
		}
	}
}
