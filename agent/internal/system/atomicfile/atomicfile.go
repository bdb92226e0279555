// Package atomicfile keeps the small files of an agent: it repeats saves that have failed, and handles
// damage. Package safefile replaces them.
package atomicfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// Read returns a stored file, or nil if there is none. A file that cannot be read is not damaged, so
// its owner must not replace it.
func Read(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w; let the user of the agent read and write that file", err)
	}
	return data, nil
}
