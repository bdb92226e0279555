package cli

import (
	"fmt"
	"strings"
)

// ShowMaps requests the list of maps.
func ShowMaps() Command { return build("show map", nil) }

// OnMap returns a command for a map, such as "add map PATH KEY VALUE".
func OnMap(verb, path string, words ...string) Command {
	return build(verb, nil, append([]string{path}, words...)...)
}

// ParseMaps returns the paths in the reply to ShowMaps, whose lines are "ID (PATH) DESCRIPTION".
func ParseMaps(reply string) (paths []string) {
	for line := range strings.Lines(reply) {
		if words := strings.Fields(line); len(words) > 1 && words[0] != "#" {
			paths = append(paths, strings.Trim(words[1], "()"))
		}
	}
	return paths
}

// ParseMap returns the values by key in the reply to "show map PATH". A key that is repeated with
// another value gets the value "".
func ParseMap(reply string) (map[string]string, error) {
	values := map[string]string{}
	for line := range strings.Lines(reply) {
		words := strings.Fields(line)
		if len(words) < 2 || !strings.HasPrefix(words[0], "0x") {
			return nil, fmt.Errorf("%w: %.100q is no line of a map", ErrFormat, line)
		}
		key := words[1]
		value := strings.Join(words[2:], " ")
		if earlier, repeated := values[key]; repeated && earlier != value {
			value = ""
		}
		values[key] = value
	}
	return values, nil
}
