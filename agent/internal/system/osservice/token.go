package osservice

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/gossip/gossip/agent/x/safefile"
)

// Only on Linux can the agent find the user of a connection. Elsewhere, a client shows that it is an
// administrator or a handler with the local token, which no other user can read.
//
// While the agent is stopped, any user can listen on its port, and receive what commands send. So a
// token is valid for one run, and is saved only after the agent has its port.

const tokenName = "local-token"

// TokenDirVariable has the directory of the token. A service that its user has created sets it for
// its handlers and checks.
//
// Such a service keeps the token in its data_dir, because its account cannot write to the directory
// of 'gossip join -service'.
const TokenDirVariable = "GOSSIP_LOCAL_TOKEN_DIR"

// TokenFile returns the path of the local token, for users who pass it to a program.
func (p Paths) TokenFile() string { return filepath.Join(p.DataDir, tokenName) }

// TokenFileFor returns the path of the copy that commands send to addr unasked, or "" if that is no
// loopback address. The name has the address, so that a command that reconnects cannot get the token
// of a service that has moved to another port.
//
// "localhost" gets no token, and neither does a service that listens on all addresses: the program of
// another user could have the same port on ::1, or on 127.0.0.1.
func (p Paths) TokenFileFor(addr string) string {
	target, err := netip.ParseAddrPort(strings.TrimPrefix(addr, "tcp://"))
	if p.DataDir == "" || err != nil || !target.Addr().IsLoopback() {
		return ""
	}
	return fmt.Sprintf("%s-%x-%d", p.TokenFile(), target.Addr().AsSlice(), target.Port())
}

// SaveToken saves the token of an agent that listens for RPC at addr.
func (p Paths) SaveToken(token, addr string) error {
	errs := []error{p.RemoveToken()} // a run that has crashed may have had another address
	for _, path := range []string{p.TokenFile(), p.TokenFileFor(addr)} {
		if path != "" {
			errs = append(errs, safefile.Write(path, []byte(token+"\n"), safefile.Options{Mode: 0o600, NoSync: true}))
		}
	}
	return cmp.Or(errs...)
}

// RemoveToken removes the token and its copies.
func (p Paths) RemoveToken() error {
	files, err := os.ReadDir(p.DataDir)
	for _, f := range files {
		if strings.HasPrefix(f.Name(), tokenName) && !f.IsDir() { // a folder belongs to a node of that name
			err = errors.Join(err, os.Remove(filepath.Join(p.DataDir, f.Name())))
		}
	}
	return err
}

// Token returns the local token if the service listens at exactly this loopback address, and this
// user can read the token. Otherwise it returns "". Call it before connecting.
func (p Paths) Token(addr string) string {
	token, err := os.ReadFile(p.TokenFileFor(addr))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(token))
}
