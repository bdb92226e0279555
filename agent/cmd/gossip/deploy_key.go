package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/gossip/gossip/agent/textfile"
)

// readKeyFile returns the content of the option -key-file, which is never nil.
func (c *cli) readKeyFile(path string) ([]byte, error) {
	if strings.Contains(path, "-key-1:") { // the error of the file would print it
		return nil, usagef("-key-file takes a path, not the key itself; use - to read the key from standard input")
	}
	in, err := c.openInput(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the key file: %w", err)
	}
	defer func() { _ = in.Close() }()
	return io.ReadAll(io.LimitReader(in, textfile.MaxSize))
}
