package compose

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// Compose quotes the text that it cannot read, and that is often a password. It has no codes for its
// errors, so their words must identify them.

const escapeDollar = "a $ begins no valid variable; put the value in single quotes in an env file, or write $$ in a Compose file"

// envMistakes are the errors that quote an env file. Each pattern ends with the quoted text.
var envMistakes = []struct{ pattern, cause string }{
	{`unterminated quoted value (.*)`, "a quote is not closed"},
	{`unexpected character .*? in variable name (?:near )?(.*\\x00.*)`, "the file is UTF-16; save it as UTF-8"},
	{
		`unexpected character .*? in variable name (?:near )?(.*)`,
		"this is not NAME=VALUE; look for a stray quote here, or in a line before",
	},
	{`Invalid template: (.*)`, escapeDollar},
}

// WithoutContent removes secrets from the output of a failed command. Errors of Compose quote the
// faulty line of a file, which may have a password. For known errors, the result names only the place
// and the cause. The output of other programs is returned unchanged.
func (c Command) WithoutContent(output string) string {
	isPlugin := len(c.Args) >= 2 && c.Args[0] == "docker" && c.Args[1] == "compose"
	if !isPlugin && c.Args[0] != "docker-compose" {
		return output
	}

	for _, mistake := range envMistakes {
		m := regexp.MustCompile(`(?:failed to read (.+?): )?(?:line \d+: )?` + mistake.pattern).FindStringSubmatch(output)
		if m != nil {
			file := m[1]
			quotedText := m[2]
			return c.locate(file, quotedText) + ": " + mistake.cause
		}
	}

	badInterpolation := regexp.MustCompile(`(?i)invalid interpolation format for (.+?)(?:\.\s|: )`)
	if m := badInterpolation.FindStringSubmatch(output); m != nil {
		return m[1] + ": " + escapeDollar
	}

	// Hide the name of an unset variable: for the password "abc$def", Compose would print "def".
	return regexp.MustCompile(`The \S+ variable is not set`).ReplaceAllString(output, "A variable is not set")
}

// locate returns the file and the line of a quoted text. Compose 2.26 names no file, and for an open
// quote, each version names the last line.
func (c Command) locate(file, quoted string) string {
	if text, err := strconv.Unquote(quoted); err == nil {
		quoted = text
	}
	candidates := []string{file}
	if file == "" {
		file = "an env file"
		candidates = c.envFiles()
	}

	for _, path := range candidates {
		content, _ := os.ReadFile(path) // without it, the line is not known
		if at := strings.LastIndex(string(content), quoted); at >= 0 {
			return fmt.Sprintf("%s, line %d", path, 1+strings.Count(string(content[:at]), "\n"))
		}
	}
	return file
}

// envFiles returns the env files of the project that the command selects.
func (c Command) envFiles() []string {
	var files Files
	for i, arg := range c.Args[1:] {
		if c.Args[i] == "-f" { // the argument before arg
			files.Paths = append(files.Paths, arg)
		}
	}

	return append(files.namedEnvFiles(), filepath.Join(c.Dir, ".env"))
}
