package flags

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// completionTime limits how long a key press can block the shell.
const completionTime = time.Second

// scripts make shells ask the program what the last word can be. The names come from other hosts, so
// no script expands them. zsh and fish quote what they insert; for bash, the program does.
var scripts = map[string]string{
	"bash": `FUNCTION() {
    local word
    COMPREPLY=()
    while IFS= read -r word; do
        COMPREPLY+=("$word")
    done < <(PROGRAM completion line -- "${COMP_LINE:0:COMP_POINT}" "$2" 2>/dev/null)
}
complete -o default -F FUNCTION PROGRAM
`,
	"zsh": `FUNCTION() {
    local -a names
    names=(${(f)"$(PROGRAM completion words -- "${(@Q)words[2,CURRENT-1]}" "${(Q)PREFIX}" 2>/dev/null)"})
    if (( $#names )); then compadd -a names; else _files; fi
}
(( $+functions[compdef] )) || { autoload -Uz compinit && compinit; }
compdef FUNCTION PROGRAM
`,
	"fish": `function FUNCTION
    set -l last (commandline -ct | string unescape)
    set -g FUNCTION_names (PROGRAM completion words -- (commandline -opc)[2..] "$last" 2>/dev/null)
    set -q FUNCTION_names[1]
end
complete -c PROGRAM -f -n FUNCTION -a '$FUNCTION_names'
`,
}

// Completion returns the output of "PROGRAM completion ARGS". With bash, zsh or fish, that is a script
// for the shell. Its requests go to complete, which gets the words after the name of the program, and
// returns what the last one can be. If that takes more than a second, there is no result.
func Completion(program string, args []string, complete func(words []string) []string) (string, error) {
	switch {
	case len(args) > 1 && args[0] == "words": // a request of the script for zsh or fish
		return lines(candidates(complete, args[1:])), nil
	case len(args) == 3 && args[0] == "line": // a request of the script for bash
		return lines(completeLine(complete, args[1], args[2])), nil
	case len(args) != 1:
		return "", errors.New("name one shell: bash, zsh or fish")
	case scripts[args[0]] == "":
		return "", fmt.Errorf("there is no completion for %q, only for bash, zsh and fish", args[0])
	}

	function := "_" + strings.ReplaceAll(program, "-", "_")
	return strings.NewReplacer("PROGRAM", program, "FUNCTION", function).Replace(scripts[args[0]]), nil
}

// Complete parses all words but the last with fs, and returns what the last can be: the name of a
// flag, a value of a flag, or an argument. value lists the values of a flag. argument lists what can
// follow the earlier arguments.
func Complete(
	fs *flag.FlagSet, words []string, argument func(before []string) []string, value func(*flag.Flag) []string,
) (found []string) {
	before := words[:len(words)-1]
	last := words[len(words)-1]
	args, err := Parse(fs, before)
	if err != nil {
		// If the earlier words end with a flag that lacks its value, the last word is that value.
		if name, ok := strings.CutPrefix(err.Error(), "flag needs an argument: -"); ok {
			return value(fs.Lookup(name))
		}
		return nil
	}

	if !strings.HasPrefix(last, "-") || slices.Contains(before, "--") {
		return argument(args)
	}

	// The last word is a flag. In the form -name=, complete its value, and otherwise its name.
	name, _, hasValue := strings.Cut(last, "=")
	if f := fs.Lookup(strings.TrimLeft(name, "-")); f != nil && hasValue {
		for _, v := range value(f) {
			found = append(found, name+"="+v)
		}
		return found
	}

	fs.VisitAll(func(f *flag.Flag) { found = append(found, "-"+f.Name) })
	return found
}

// candidates returns the results of complete that can be offered for the last word, sorted and
// without duplicates. It returns nil if complete takes longer than completionTime.
func candidates(complete func([]string) []string, words []string) []string {
	last := words[len(words)-1]
	result := make(chan []string, 1)
	go func() { result <- complete(words) }()
	select {
	case found := <-result:
		found = slices.Compact(slices.Sorted(slices.Values(found)))
		return slices.DeleteFunc(found, func(name string) bool { return !canOffer(name, last) })
	case <-time.After(completionTime):
		return nil
	}
}

// canOffer reports whether name continues what the user has typed, and a terminal can show it.
func canOffer(name, typed string) bool {
	if name == "" || !strings.HasPrefix(name, typed) {
		return false
	}
	if typed == "" && name[0] == '-' {
		return false // it would be read as a flag
	}

	invisible := func(r rune) bool { return !unicode.IsGraphic(r) }
	return utf8.ValidString(name) && !strings.ContainsFunc(name, invisible)
}

func lines(list []string) string {
	if len(list) == 0 {
		return ""
	}
	return strings.Join(list, "\n") + "\n"
}

// completeLine returns what bash inserts in place of tail, the end of the line. Bash begins it after
// an open quote, or after a character such as ":" within a word.
func completeLine(complete func([]string) []string, line, tail string) []string {
	head, ok := strings.CutSuffix(line, tail)
	words, _ := splitLine(line)
	kept, quote := splitLine(head)
	tailInLastWord := ok && len(kept) == len(words)
	if !tailInLastWord || len(words) < 2 {
		return nil
	}

	// Bash keeps the part of the last word before tail, so the results leave it out.
	found := candidates(complete, words[1:])
	for i, name := range found {
		found[i] = quoted(strings.TrimPrefix(name, kept[len(kept)-1]), quote)
	}
	return found
}

// splitLine returns the words of an unfinished line without their quotes, and the quote that is still
// open, or 0. It expands nothing. After a space, the last word is empty.
func splitLine(line string) (words []string, quote rune) {
	var word strings.Builder
	inWord := false
	escaped := false

	for _, r := range line {
		switch {
		case escaped:
			// Within double quotes, a backslash escapes only some characters, and stays before others.
			escaped = false
			if quote != 0 && !strings.ContainsRune("\"\\$`", r) {
				word.WriteByte('\\')
			}
			word.WriteRune(r)
		case r == '\\' && quote != '\'': // within single quotes, a backslash is literal
			escaped = true
		case r == quote: // the closing quote
			quote = 0
		case quote != 0: // quoted text
			word.WriteRune(r)
		case r == '\'' || r == '"': // an opening quote
			quote = r
		case r == ' ' || r == '\t' || r == '\n':
			if inWord {
				words = append(words, word.String())
				inWord = false
				word.Reset()
			}
			continue
		default:
			word.WriteRune(r)
		}
		inWord = true
	}
	return append(words, word.String()), quote
}

// quoted escapes a text so that bash reads it literally. quote is the quotation mark that is open
// where the text is inserted, or 0 if there is none.
func quoted(text string, quote rune) string {
	var b strings.Builder
	for _, r := range text {
		switch {
		case quote == '\'' && r == '\'', quote == '"' && r == '!':
			// A backslash does not work here. Close the quote, escape the character, and open it again.
			fmt.Fprintf(&b, `%c\%c%[1]c`, quote, r)
		case needsBackslash(r, quote):
			b.WriteByte('\\')
			b.WriteRune(r)
		default:
			b.WriteRune(r)
		}
	}

	// If the text ends with an escaped quotation mark, bash would mistake that for the closing mark.
	// So close the quote here.
	if quote != 0 && strings.HasSuffix(b.String(), string(quote)) {
		b.WriteRune(quote)
	}
	return b.String()
}

// needsBackslash reports whether r must be escaped within a quote, or with 0 outside of one.
func needsBackslash(r, quote rune) bool {
	switch quote {
	case '"':
		return strings.ContainsRune("\"\\$`", r)
	case 0:
		literal := r >= utf8.RuneSelf || unicode.IsLetter(r) || unicode.IsDigit(r)
		return !literal && !strings.ContainsRune("_-./:@%+=,", r)
	default:
		return false
	}
}
