package cli

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Command is a command for HAProxy. Only the functions of this package create commands. They accept
// no word that could end a command or begin another one: `;`, a newline, a quote or a backslash.
// Sending a command with an invalid word is an error.
type Command struct {
	verb string
	text string
	err  error
}

// String returns the command as text.
func (c Command) String() string { return c.text }

// Ref identifies a server of a backend.
type Ref struct{ Backend, Server string }

func (r Ref) String() string { return r.Backend + "/" + r.Server }

// On returns a command for a server, such as "set server BACKEND/SERVER state maint".
func On(verb string, r Ref, words ...string) Command {
	return build(verb, []string{r.ref()}, words...)
}

// SetAddr changes the address of a server.
func SetAddr(r Ref, at netip.AddrPort) Command {
	return On("set server", r, "addr", at.Addr().String(), "port", strconv.Itoa(int(at.Port())))
}

// EnableDynamicCookie makes HAProxy compute the dynamic cookies of all servers of a backend.
func EnableDynamicCookie(backend string) Command {
	return build("enable dynamic-cookie backend", names(backend))
}

const verbWait = "wait"

// WaitRemovable waits at most ms milliseconds until a server can be deleted (HAProxy 3.0 and
// later).
func WaitRemovable(r Ref, ms int) Command {
	return build(verbWait, nil, strconv.Itoa(ms)+"ms", "srv-removable", r.String())
}

// ShowInfo requests information about the process; float gives the start time in fractions of a
// second.
func ShowInfo() Command { return build("show info float", nil) }

// ShowFiles requests the configuration files of the process.
func ShowFiles() Command { return build("show env HAPROXY_CFGFILES", nil) }

// ShowState requests the servers of a backend, or of all if it is empty.
func ShowState(backend string) Command { return build("show servers state", names(backend)) }

// ShowConn requests the connections of the servers of a backend.
func ShowConn(backend string) Command { return build("show servers conn", names(backend)) }

// ShowStat requests the statistics of the servers of a backend by its number, because a frontend
// may have the same name.
func ShowStat(backend int) Command { return build("show stat", nil, strconv.Itoa(backend), "4", "-1") }

// ShowBackends requests the statistics of all backends, without those of their servers.
func ShowBackends() Command { return build("show stat -1 2 -1", nil) }

// ShowProcesses requests the workers from a master.
func ShowProcesses() Command { return build("show proc", nil) }

// ShowWorkerInfo requests ShowInfo of the newest worker from a master.
func ShowWorkerInfo() Command { return build("@1 show info float", nil) }

// Reload makes a master load its configuration again.
func Reload() Command { return build("reload", nil) }

func names(name string) []string {
	if name == "" {
		return nil
	}
	return []string{markInvalid(name)}
}

// ref returns BACKEND/SERVER, or an invalid word if one of the names is invalid.
func (r Ref) ref() string { return markInvalid(r.Backend) + "/" + markInvalid(r.Server) }

// markInvalid returns a valid name unchanged, and for any other a NUL byte, which build rejects.
func markInvalid(name string) string {
	if !Name(name) {
		return "\x00"
	}
	return name
}

// build joins a verb, names that went through markInvalid, and further words. If one of them is
// invalid, the command carries an error, which is returned when it is sent.
func build(verb string, names []string, words ...string) Command {
	c := Command{verb: verb}
	for _, n := range names {
		if strings.Contains(n, "\x00") {
			c.err = fmt.Errorf("%s: a name has characters other than letters, digits and _ . : -", verb)
		}
	}
	for _, w := range words {
		if !Word(w) {
			c.err = fmt.Errorf("%s: %q cannot be sent to haproxy's socket", verb, w)
		}
	}
	c.text = strings.Join(slices.Concat([]string{verb}, names, words), " ")
	return c
}

// Name reports whether the text is a valid name of a backend or server: letters, digits and _ . : -
func Name(text string) bool {
	for i := range len(text) {
		switch c := text[i]; {
		case '0' <= c && c <= '9', 'A' <= c && c <= 'Z', 'a' <= c && c <= 'z':
			// Letters and digits are valid.
		case c == '_', c == '.', c == ':', c == '-':
			// So is this punctuation.
		default:
			return false
		}
	}
	return text != ""
}

// Word reports whether HAProxy reads the text as one word in any context: printable ASCII without
// spaces and without characters that begin a quotation, an escape, a comment, another command or a
// payload.
func Word(text string) bool {
	for i := range len(text) {
		if c := text[i]; c <= ' ' || c > '~' || strings.IndexByte(";\\\"'#<$", c) >= 0 {
			return false
		}
	}
	return text != ""
}

// join returns the commands as one line.
func join(commands []Command) (string, error) {
	var texts []string
	for _, c := range commands {
		if c.err != nil {
			return "", c.err
		}
		if c.text == "" {
			return "", fmt.Errorf("an empty command for haproxy")
		}
		texts = append(texts, c.text)
	}
	line := strings.Join(texts, ";")
	if len(line) > maxLine || line == "" {
		return "", fmt.Errorf("a line of %d bytes for haproxy; the limit is %d", len(line), maxLine)
	}
	return line, nil
}
