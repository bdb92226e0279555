// Package backendtest helps to test the access rules of operations.
package backendtest

import (
	"reflect"

	"github.com/gossip/gossip/agent/internal/access"
)

// Denied reports whether an operation refuses its caller. Call it on a backend without parts, which
// panics if the operation reaches one.
func Denied(operation reflect.Value) bool {
	defer func() { _ = recover() }()
	args := make([]reflect.Value, operation.Type().NumIn())
	for i := range args {
		args[i] = reflect.Zero(operation.Type().In(i))
	}
	call := operation.Call
	if operation.Type().IsVariadic() {
		call = operation.CallSlice
	}
	results := call(args)
	err, _ := results[len(results)-1].Interface().(error)
	return access.Denied(err)
}
