package cli

import (
	"fmt"
	"regexp"
	"strings"
)

// Kind is the meaning of a reply. HAProxy has no status codes: success is an empty reply or a known
// sentence, and sentences differ between versions.
type Kind string

// Kinds of replies. All but OK are failures.
const (
	OK             Kind = "ok"
	NoSuchServer   Kind = "no such server"
	NoSuchBackend  Kind = "no such backend"
	Exists         Kind = "exists"
	Busy           Kind = "busy"            // has connections, so that it cannot be deleted yet
	Referenced     Kind = "referenced"      // the configuration refers to it
	StaticWeight   Kind = "static weight"   // the algorithm accepts only 0% and 100%
	StaticBackend  Kind = "static backend"  // the algorithm accepts no servers at runtime
	KeywordRefused Kind = "keyword refused" // this version accepts the option only in a file
	Denied         Kind = "denied"
	Unknown        Kind = "unknown" // any other reply, such as an error in the command
)

// sentence is the beginning of a reply, with its meaning.
type sentence struct {
	kind  Kind
	begin string
}

// sentences are in the order in which they are tried.
var sentences = []sentence{
	{OK, "New server registered."},
	{OK, "Server deleted."},
	{OK, "nothing changed"}, // to an address, by 3.x
	{NoSuchServer, "No such server."},
	{NoSuchBackend, "No such backend."},
	{NoSuchBackend, "Can't find backend."},
	{NoSuchBackend, "No such proxy."},
	{Exists, "Already exists a server with the same name in backend."},
	{Busy, "Server still has connections attached to it"},
	{Referenced, "This server cannot be removed at runtime due to other configuration elements pointing to it."},
	{StaticWeight, "Backend is using a static LB algorithm and only accepts weights '0%' and '100%'."},
	{StaticBackend, "Backend must use a dynamic load balancing to support dynamic servers."},
	{StaticBackend, "Backend does not support dynamic servers : "}, // 3.4
	{Denied, "Permission denied"},
}

var (
	// addrSet matches the success of an address change. HAProxy 3 omits the unchanged half.
	addrSet = regexp.MustCompile(`^[^;]*(changed from '|no need to change the )[^;]*by 'stats socket command'$`)
	// refusedKeyword finds the option that HAProxy refuses for an added server.
	refusedKeyword = regexp.MustCompile(`^'([^' ]+)' option is not accepted for dynamic server`)
)

// Classify returns the meaning of the reply to one command.
func Classify(reply string) Kind {
	reply = strings.TrimSpace(reply)
	if reply == "" {
		return OK
	}
	for _, s := range sentences {
		if strings.HasPrefix(reply, s.begin) {
			return s.kind
		}
	}
	switch {
	case refusedKeyword.MatchString(reply):
		return KeywordRefused
	case addrSet.MatchString(reply) && !strings.Contains(reply, "problem converting port") && !strings.Contains(reply, "port map"):
		return OK
	}
	return Unknown
}

// RefusedError means that HAProxy refused a command.
type RefusedError struct {
	Command Command
	Kind    Kind
	Reply   string
}

func (r *RefusedError) Error() string {
	return fmt.Sprintf("haproxy answered to %q: %s", r.Command.String(), r.shortReply())
}

// shortReply returns the reply on one line, shortened.
func (r *RefusedError) shortReply() string {
	text := strings.Join(strings.FieldsFunc(r.Reply, func(c rune) bool { return c <= ' ' || c == 0x7f }), " ")
	if len(text) > 300 {
		text = strings.ToValidUTF8(text[:300], "") + " ..."
	}
	return text
}

// Is reports whether the error is ErrDenied.
func (r *RefusedError) Is(target error) bool { return target == ErrDenied && r.Kind == Denied }

// Keyword returns the option that was refused, if Kind is KeywordRefused.
func (r *RefusedError) Keyword() string {
	if m := refusedKeyword.FindStringSubmatch(strings.TrimSpace(r.Reply)); m != nil {
		return m[1]
	}
	return ""
}
