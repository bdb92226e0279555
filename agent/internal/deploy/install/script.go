package install

import (
	"fmt"
	"io"
	"os"
	"strings"
)

// checkScript returns an error if the kernel cannot start a program because of its first line. Most
// such scripts work when the user tries them in a shell, but fail without any output under systemd.
func checkScript(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()

	start, err := io.ReadAll(io.LimitReader(file, 256)) // as much as the kernel reads
	if err != nil {
		return err
	}

	line, _, _ := strings.Cut(string(start), "\n")
	switch {
	case strings.HasPrefix(line, "\x7fELF"):
		return nil // a binary, not a script
	case !strings.HasPrefix(line, "#!"):
		return fmt.Errorf("%s must begin with a line such as '#!/bin/sh', in UTF-8 without a byte order mark", path)
	case strings.Contains(line, "\r"):
		return fmt.Errorf("%s has the line ends of Windows (CRLF); save it with LF", path)
	}
	return nil
}
