//go:build !linux || !(amd64 || arm64)

package crash

import "testing"

func test(t *testing.T, _ func(string, func()), _ func(*testing.T, Image)) {
	t.Skip("cannot trace a process on this system")
}
