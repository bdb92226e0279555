// Package flags parses command lines in which flags and arguments may stand in any order. Package
// flag alone stops at the first argument and returns all flags behind it as arguments.
package flags

import (
	"flag"
	"strings"
)

// Parse parses args with fs and returns the arguments that are no flags. "--" ends the flags: all
// that follows it is an argument. On an error it returns the arguments that were found before it.
func Parse(fs *flag.FlagSet, args []string) (words []string, err error) {
	for len(args) > 0 {
		if args[0] == "--" {
			return append(words, args[1:]...), nil
		}

		n := flagLength(fs, args)
		if n == 0 {
			words = append(words, args[0])
			args = args[1:]
			continue
		}

		if err := fs.Parse(args[:n]); err != nil {
			return words, err
		}
		args = args[n:]
	}
	return words, nil
}

// First returns the index of the first argument that is neither a flag nor the value of one, or -1.
func First(fs *flag.FlagSet, args []string) int {
	for i := 0; i < len(args) && args[i] != "--"; {
		n := flagLength(fs, args[i:])
		if n == 0 {
			return i
		}
		i += n
	}
	return -1
}

// TakesValue reports whether the next argument is the value of f, unless it is written as -f=VALUE.
func TakesValue(f *flag.Flag) bool {
	b, ok := f.Value.(interface{ IsBoolFlag() bool })
	return !ok || !b.IsBoolFlag()
}

// flagLength returns how many arguments the flag at the start of args takes up: 0 if there is
// none, 2 if its value follows.
func flagLength(fs *flag.FlagSet, args []string) int {
	name, dashed := strings.CutPrefix(args[0], "-")
	if !dashed || name == "" {
		return 0
	}
	f := fs.Lookup(strings.TrimPrefix(name, "-")) // nil if there is a "=" in it
	if f != nil && TakesValue(f) && len(args) > 1 {
		return 2
	}
	return 1
}
