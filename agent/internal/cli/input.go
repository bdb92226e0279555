package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/x/textfile"
)

// ArgumentAt returns args[i], or "" if there are too few arguments.
func ArgumentAt(args []string, i int) string {
	if i < len(args) {
		return args[i]
	}
	return ""
}

// IsInput reports whether an argument names a file or standard input, rather than being a value.
func IsInput(arg string) bool { return arg == "-" || strings.HasPrefix(arg, "@") }

// ReadValue returns the value that an argument of 'kv put' specifies.
func (c *Env) ReadValue(arg string) ([]byte, error) {
	if !IsInput(arg) {
		return []byte(arg), nil
	}
	in, err := c.OpenInput(arg)
	if err != nil {
		return nil, fmt.Errorf("%w (to write a value that begins with @, use standard input)", err)
	}
	defer func() { _ = in.Close() }()
	value, err := io.ReadAll(io.LimitReader(in, kv.MaxValue+1))
	if len(value) > kv.MaxValue {
		return nil, kv.ErrValueSize
	}
	return value, err
}

// OpenInput opens FILE, @FILE, or with - standard input.
func (c *Env) OpenInput(arg string) (io.ReadCloser, error) {
	if arg == "-" {
		return io.NopCloser(c.Stdin), nil
	}
	return textfile.Open(strings.TrimPrefix(arg, "@"))
}

// InputName names the input of OpenInput in errors.
func InputName(arg string) string {
	if arg == "-" {
		return "standard input"
	}
	return strings.TrimPrefix(arg, "@")
}

// ReadKeyFile reads the file that -key-file names. Even for an empty file, the content is not nil.
func (c *Env) ReadKeyFile(path string) ([]byte, error) {
	if strings.Contains(path, "-key-1:") { // the error of opening it as a file would print the secret
		return nil, Usagef("-key-file takes a path, not the key itself; use - to read the key from standard input")
	}
	in, err := c.OpenInput(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the key file: %w", err)
	}
	defer func() { _ = in.Close() }()
	return io.ReadAll(io.LimitReader(in, textfile.MaxSize))
}

// Confirm prints a question to standard error, and reports whether the answer is yes.
func (c *Env) Confirm(ctx context.Context, question string) bool {
	_, _ = fmt.Fprint(c.Stderr, question)
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(c.Stdin).ReadString('\n')
		answer <- line
	}()
	select {
	case line := <-answer:
		if !strings.HasSuffix(line, "\n") {
			_, _ = fmt.Fprintln(c.Stderr)
		}
		line = strings.ToLower(strings.TrimSpace(line))
		return line == "y" || line == "yes"
	case <-ctx.Done():
		return false
	}
}
