//go:build long

package install

import "testing"

func TestFurtherSequences(t *testing.T) { testSequences(t, firstSequences, 100) }
