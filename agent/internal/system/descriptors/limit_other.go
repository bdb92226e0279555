//go:build !unix

package descriptors

import "math"

func limit() uint64 { return math.MaxUint64 }
