package handler

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
)

const (
	// maxOutput is how much of what a script prints is kept: the end of it.
	maxOutput = 8192
	// maxLogged is how much of the output of a failed script is logged as an error: the end of it.
	maxLogged = 2048
	// outputGrace is how long to wait, after a script has exited, for output that comes from its child
	// processes. "exec > >(tee log)" is a common reason. Serf waits without limit.
	outputGrace = time.Second
)

// Self is the agent as scripts see it.
type Self struct {
	Name string
	Tags map[string]string
}

// environ returns the variables a script gets on top of the agent's own: Serf's, and each of them again with
// the prefix GOSSIP_. NUL bytes, which no environment can hold, are left out of values.
func environ(self Self, e event.Event) []string {
	env := selfEnviron(string(e.Type()), self)
	switch e := e.(type) {
	case *event.User:
		env = appendVariable(env, "USER_EVENT", e.Name)
		env = appendVariable(env, "USER_LTIME", strconv.FormatUint(uint64(e.LTime), 10))
		env = appendVariable(env, "USER_LATE", strconv.FormatBool(e.Late))
	case *event.Query:
		env = appendVariable(env, "QUERY_NAME", e.Name)
		env = appendVariable(env, "QUERY_LTIME", strconv.FormatUint(uint64(e.LTime), 10))
	}
	return env
}

// selfEnviron returns the variables that are the same for all events of a type.
func selfEnviron(eventType string, self Self) []string {
	env := appendVariable(nil, "EVENT", eventType)
	env = appendVariable(env, "SELF_NAME", self.Name)
	env = appendVariable(env, "SELF_ROLE", self.Tags["role"])
	for _, tag := range slices.Sorted(maps.Keys(self.Tags)) {
		env = appendVariable(env, "TAG_"+variableName(tag), self.Tags[tag])
	}
	return env
}

func appendVariable(env []string, name, value string) []string {
	value = strings.ReplaceAll(value, "\x00", "")
	return append(env, "SERF_"+name+"="+value, "GOSSIP_"+name+"="+value)
}

// variableName upper-cases a tag's name and replaces what no variable name may hold by underscores.
func variableName(tag string) string {
	return strings.Map(func(r rune) rune {
		letter := r >= 'A' && r <= 'Z'
		digit := r >= '0' && r <= '9'
		if letter || digit {
			return r
		}
		return '_'
	}, strings.ToUpper(tag))
}

// stdin returns what a script reads: a line for each member, or the payload ending in a line feed.
func stdin(e event.Event) []byte {
	switch e := e.(type) {
	case *event.Member:
		var b bytes.Buffer
		for _, m := range e.Members {
			writeMember(&b, m)
		}
		return b.Bytes()
	case *event.User:
		return endLine(e.Payload)
	case *event.Query:
		return endLine(e.Payload)
	default:
		return nil
	}
}

// fieldEscaper escapes tabs and line feeds in a field of a tab-separated line.
var fieldEscaper = strings.NewReplacer("\t", `\t`, "\n", `\n`)

// writeMember writes the name, address, role and tags of a member as one tab-separated line.
func writeMember(b *bytes.Buffer, m *view.Member) {
	tags := make([]string, 0, len(m.Tags))
	for _, k := range slices.Sorted(maps.Keys(m.Tags)) {
		tags = append(tags, k+"="+m.Tags[k])
	}
	fmt.Fprintf(b, "%s\t%s\t%s\t%s\n",
		fieldEscaper.Replace(m.Name), m.Addr.Unmap(), fieldEscaper.Replace(m.Tags["role"]), fieldEscaper.Replace(strings.Join(tags, ",")))
}

func endLine(payload []byte) []byte {
	if len(payload) == 0 || payload[len(payload)-1] == '\n' {
		return payload
	}
	return append(slices.Clone(payload), '\n')
}

// lastLine returns the last line of a script's output that is not empty: scripts that fail
// usually say why there.
func lastLine(output []byte) string {
	lines := strings.FieldsFunc(string(output), func(r rune) bool { return r == '\n' || r == '\r' })
	for _, line := range slices.Backward(lines) {
		line = strings.TrimSpace(line)
		if line != "" {
			return line
		}
	}
	return ""
}
