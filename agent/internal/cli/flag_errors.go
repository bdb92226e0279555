package cli

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/x/flags"
)

// detachedValues describes the arguments that look like the value of the flag before them, as in
// "-wait 1m" and "-coalesce false". Such flags take a value only after "=".
func detachedValues(fs *flag.FlagSet, args []string) (warnings []string) {
	rest := args
	for position := 0; ; position++ {
		// Find the next argument that is neither a flag nor the value of one.
		i := flags.First(fs, rest)
		if i < 0 {
			return warnings
		}
		before := rest[:i]
		word := rest[i]
		rest = rest[i+1:]

		f := trailingFlag(fs, before)
		if f == nil {
			continue
		}

		// A duration as the first argument needs no warning, because CheckWait rejects it.
		_, takesDuration := f.Value.(*optionalDuration)
		duration, _ := time.ParseDuration(word)
		detachedDuration := takesDuration && duration > 0 && position > 0
		if word == "true" || word == "false" || detachedDuration {
			warnings = append(warnings, fmt.Sprintf(
				"%q is used as an argument, not as the value of -%s; for that, write -%s=%s",
				word, f.Name, f.Name, word))
		}
	}
}

// trailingFlag returns the flag that the last word of options names, or nil.
func trailingFlag(fs *flag.FlagSet, options []string) *flag.Flag {
	last := len(options) - 1
	if last < 0 {
		return nil
	}

	// If a plain word in its place would not be an argument, the last word is the value of a flag.
	withPlainWord := append(slices.Clone(options[:last]), "word")
	if flags.First(fs, withPlainWord) != last {
		return nil
	}
	return fs.Lookup(strings.TrimLeft(options[last], "-"))
}

// explainFlagError rewrites an error of package flag so that it suggests a solution. words are the
// arguments before the flag.
func explainFlagError(fs *flag.FlagSet, err error, words []string) string {
	text := err.Error()
	if similar := flags.SuggestFlag(err, flagNames(fs)); similar != "" {
		return text + similar
	}
	if strings.HasPrefix(text, "flag provided but not defined") && len(words) > 0 {
		return text + `; write "--" before arguments that begin with "-"`
	}

	// For a bad boolean, number or duration, package flag only reports "parse error". Name the form
	// that is expected. Flags of other types have their own texts.
	if value, ok := strings.CutPrefix(text, "invalid boolean value "); ok {
		text = "invalid value " + strings.Replace(value, " for -", " for flag -", 1)
		text = strings.Replace(text, ": parse error", ": want true or false", 1)
	}

	if problem, ok := strings.CutSuffix(text, ": parse error"); ok && endsWithNumberFlag(fs, problem) {
		text = problem + ": want a whole number"
	}
	return strings.Replace(text, ": parse error", ": want a duration such as 30s", 1)
}

// endsWithNumberFlag reports whether the last word of text is a flag that takes a whole number.
func endsWithNumberFlag(fs *flag.FlagSet, text string) (found bool) {
	fs.VisitAll(func(f *flag.Flag) {
		if getter, ok := f.Value.(flag.Getter); ok && strings.HasSuffix(text, " -"+f.Name) {
			switch getter.Get().(type) {
			case int, uint, uint64:
				found = true
			}
		}
	})
	return found
}

func flagNames(fs *flag.FlagSet) (names []string) {
	fs.VisitAll(func(f *flag.Flag) { names = append(names, f.Name) })
	return names
}
