package record

import (
	"encoding/json"
	"reflect"
	"strconv"
)

// version is the format of all records; see docs/internals/formats.md.
const version = 1

// encode returns a record as JSON. A struct gets the field "format". Lists and maps get no marker,
// which also means format 1, because a reader would take it for an element.
func encode(v any) ([]byte, error) {
	data, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return data, err
	}
	if reflect.Indirect(reflect.ValueOf(v)).Kind() != reflect.Struct {
		return data, nil
	}

	// Insert the field after the opening brace.
	separator := ","
	if string(data) == "{}" {
		separator = "\n"
	}
	return append([]byte("{\n  \"format\": "+strconv.Itoa(version)+separator), data[1:]...), nil
}
