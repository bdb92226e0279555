package config

import (
	"reflect"
	"testing"
)

func TestCloneSharesNothing(t *testing.T) {
	t.Parallel()
	// Each depth leaves the maps and slices of another level nil.
	for depth := range 6 {
		var c Config
		populate(reflect.ValueOf(&c).Elem(), depth)
		clone := c.Clone()
		if !reflect.DeepEqual(c, clone) {
			t.Fatalf("depth %d: the clone differs", depth)
		}
		expectUnshared(t, "Config", reflect.ValueOf(c), reflect.ValueOf(clone))
	}
}

// populate gives each map and slice one element, down to a depth. It includes private fields.
func populate(v reflect.Value, depth int) {
	if depth == 0 {
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			field := v.Field(i)
			populate(reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem(), depth)
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		populate(v.Index(0), depth-1)
	case reflect.Map:
		element := reflect.New(v.Type().Elem()).Elem()
		populate(element, depth-1)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), element)
	default: // has no elements
	}
}

func expectUnshared(t *testing.T, path string, a, b reflect.Value) {
	t.Helper()
	switch a.Kind() {
	case reflect.Struct:
		for i := range a.NumField() {
			expectUnshared(t, path+"."+a.Type().Field(i).Name, a.Field(i), b.Field(i))
		}
	case reflect.Slice, reflect.Map:
		if a.IsNil() {
			return
		}
		if a.Pointer() == b.Pointer() {
			t.Errorf("%s is shared", path)
		}
		if a.Kind() == reflect.Slice {
			expectUnshared(t, path+"[]", a.Index(0), b.Index(0))
			return
		}
		key := a.MapKeys()[0]
		expectUnshared(t, path+"[]", a.MapIndex(key), b.MapIndex(key))
	default: // has no elements
	}
}
