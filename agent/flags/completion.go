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
	case len(args) > 1 && args[0] == "words":
		return lines(candidates(complete, args[1:])), nil
	case len(args) == 3 && args[0] == "line":
		return lines(completeLine(complete, args[1], args[2])), nil
	case len(args) != 1:
		return "", errors.New("name one shell: bash, zsh or fish")
	case scripts[args[0]] == "":
		return "", fmt.Errorf("there is no completion for %q, only for bash, zsh and fish", args[0])
	}
	function := "_" + strings.ReplaceAll(program, "-", "_")
	return strings.NewReplacer("PROGRAM", program, "FUNCTION", function).Replace(scripts[args[0]]), nil
}

// Complete parses all words but the last with fs, and returns what the last can be: a flag, a result of
// value, or a result of argument, which gets the earlier arguments.
func Complete(fs *flag.FlagSet, words []string, argument func(before []string) []string, value func(*flag.Flag) []string) (found []string) {
	before := words[:len(words)-1]
	last := words[len(words)-1]
	args, err := Parse(fs, before)
	if err != nil {
		if name, ok := strings.CutPrefix(err.Error(), "flag needs an argument: -"); ok {
			return value(fs.Lookup(name))
		}
		return nil
	}
	if !strings.HasPrefix(last, "-") || slices.Contains(before, "--") {
		return argument(args)
	}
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

// candidates returns the results of complete that continue the last word, and that a terminal can show.
func candidates(complete func([]string) []string, words []string) []string {
	last := words[len(words)-1]
	result := make(chan []string, 1)
	go func() { result <- complete(words) }()
	select {
	case found := <-result:
		return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(found))), func(name string) bool {
			return name == "" || !strings.HasPrefix(name, last) || last == "" && name[0] == '-' ||
				!utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsGraphic(r) })
		})
	case <-time.After(completionTime):
		return nil
	}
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
	if !ok || len(words) < 2 || len(kept) != len(words) {
		return nil
	}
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
			escaped = false
			if quote != 0 && !strings.ContainsRune("\"\\$`", r) {
				word.WriteByte('\\')
			}
			word.WriteRune(r)
		case r == '\\' && quote != '\'':
			escaped = true
		case r == quote:
			quote = 0
		case quote != 0 || !strings.ContainsRune("'\" \t\n", r):
			word.WriteRune(r)
		case r == '\'' || r == '"':
			quote = r
		default:
			if inWord {
				words = append(words, word.String())
				inWord = false
				word.Reset()
			}
			continue
		}
		inWord = true
	}
	return append(words, word.String()), quote
}

// quoted returns a text as bash must read it within a quote, or with 0 outside of one.
func quoted(text string, quote rune) string {
	var b strings.Builder
	for _, r := range text {
		switch {
		case quote == '\'' && r == '\'', quote == '"' && r == '!':
			fmt.Fprintf(&b, `%c\%c%[1]c`, quote, r)
			continue
		case quote == '"' && strings.ContainsRune("\"\\$`", r),
			quote == 0 && r < utf8.RuneSelf && !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-./:@%+=,", r):
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
	if quote != 0 && strings.HasSuffix(b.String(), string(quote)) { // bash would take that for the closing quote
		b.WriteRune(quote)
	}
	return b.String()
}
