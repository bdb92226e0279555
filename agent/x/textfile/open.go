package textfile

import (
	"errors"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"sync"
)

// secretForm matches a secret that a user has given by mistake in place of the path of its file. A
// folder can come before it, because programs make paths absolute.
var secretForm = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(strings.Join([]string{
		`\b[A-Z2-7]{26}\s*$`,        // a token
		`\b[[:xdigit:]-]{32,}\s*$`,  // a usual rpc_auth
		`[[:alnum:]+/]{22,}==?\s*$`, // a gossip key
		`(?i:gossip1-[a-z2-7]{32})`, // an invitation
		`gossip-(deploy|host)-key-\d+:`,
		`PRIVATE KEY-----`,
	}, "|"))
})

// Open is [os.Open], but its error leaves out a path that looks like a token or a key.
func Open(path string) (*os.File, error) {
	f, err := os.Open(path)
	if failure, ok := errors.AsType[*fs.PathError](err); ok && secretForm().MatchString(path) {
		failure.Path = "(hidden: this looks like a secret; give the path of its file)"
	}
	return f, err
}
