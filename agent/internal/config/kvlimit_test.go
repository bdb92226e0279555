package config

import (
	"math"
	"slices"
	"testing"
)

// On a 32-bit system, 2048 MiB would be a negative number of bytes.
func TestKVLimitFitsAnInt(t *testing.T) {
	t.Parallel()
	s := settings[slices.IndexFunc(settings, func(s setting) bool { return s.key == "kv_limit" })]
	if s.max<<20 > math.MaxInt || s.max < 2047 {
		t.Errorf("the maximum is %d MiB", s.max)
	}
}
