package access

import (
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

// Config sets up a Guard.
type Config struct {
	TokensFile string // "": no tokens
	// Cluster, unless nil, returns the tokens of the cluster, or nil if none may be used now. The
	// error says why some may be missing. Call Guard.Check after they have changed.
	Cluster func() (_ *ClusterTokens, incomplete error)
	// OpenRPC gives all RPC clients without a token the level Operate, as Serf does. Admins limits that.
	OpenRPC bool
	// Secret has the level Operate; "": none.
	Secret string
	// LocalToken has the level Operate, for clients on this host; "": none.
	LocalToken string
	// Names has the levels of client certificates, by common name or DNS name.
	Names map[string]Level
	// Default is the level of clients on this host without credentials. Other clients have None.
	Default Level
	// DiscoverOnly limits a Default of Read; see Caller.DiscoverOnly.
	DiscoverOnly bool
	// Admins, unless nil, identifies the local user of a connection. Admins have the level Operate.
	// Other users have at most Write, and are unprivileged.
	Admins Identify
	// AdminGroup names the group of Admins. Open connections are identified again if it changes.
	AdminGroup string
	// Failed is called once for each new error of the file; it may be nil. If the file is missing,
	// its tokens are revoked. After other errors, they stay valid.
	Failed func(error)
}

// Identify returns the user at the other end of a local connection, or the zero User if that is unknown.
type Identify func(net.Conn) User

// User is a user of this host.
type User struct {
	Name   string
	Admin  bool
	Advice string // see Caller.Advice
}

// Client is what the agent knows of a client.
type Client struct {
	Token string               // "": none
	TLS   *tls.ConnectionState // nil without TLS
	Local bool                 // runs on this host
	RPC   bool
	Peer  *Peer // nil: the user is unknown
}

// Peer is the other end of a connection. It remembers the user, which is costly to find.
type Peer struct {
	Conn net.Conn

	mu    sync.Mutex
	known bool   // the user was looked up
	group string // the AdminGroup at the time of the lookup
	user  User
}

// policy is a Config with the tokens of its file. It is immutable.
type policy struct {
	Config
	file []Token
}

// caller identifies a client by its token, else by its certificate, else by its local user.
func (p *policy) caller(c Client) Caller {
	// Commands send the local token unasked, so it must work with all other settings.
	if c.Local && p.LocalToken != "" && subtle.ConstantTimeCompare([]byte(c.Token), []byte(p.LocalToken)) == 1 {
		return Caller{Name: "local-token", Level: Operate}
	}

	if c.RPC && p.OpenRPC {
		if c.Token != "" {
			return Caller{} // open RPC accepts no token
		}
		if p.Admins != nil {
			return p.localCaller(c.Peer)
		}
		return Caller{Name: Anonymous, Level: Operate}
	}

	// An agent without tokens ignores them, because many clients of Consul always send one.
	usesTokens := p.TokensFile != "" || p.Secret != "" || p.Cluster != nil
	if c.Token != "" && usesTokens {
		return p.tokenCaller(c.Token)
	}
	caller := p.callerWithoutToken(c)
	caller.TokenIgnored = c.Token != ""
	return caller
}

// callerWithoutToken identifies a client by its certificate, else by its local user.
func (p *policy) callerWithoutToken(c Client) Caller {
	if caller, ok := p.certificateCaller(c.TLS); ok {
		return caller
	}
	if c.Local {
		return p.localCaller(c.Peer)
	}
	return Caller{Name: Anonymous}
}

// localCaller identifies a client on this host that has no credentials. If the policy can recognize
// administrators (p.Admins), these get the level Operate, and all other users at most Write.
func (p *policy) localCaller(peer *Peer) Caller {
	if p.Admins == nil {
		return Caller{Name: Anonymous, Level: p.Default, DiscoverOnly: p.DiscoverOnly}
	}

	caller := Caller{Name: Anonymous, Level: min(p.Default, Write), Unprivileged: true, DiscoverOnly: p.DiscoverOnly}
	if peer == nil {
		return caller
	}

	// Look up the user once for each connection, and again if the admin group has changed.
	peer.mu.Lock()
	defer peer.mu.Unlock()
	if !peer.known || peer.group != p.AdminGroup {
		peer.known = true
		peer.group = p.AdminGroup
		peer.user = p.Admins(peer.Conn)
	}

	if peer.user.Name != "" {
		caller.Name = "user:" + peer.user.Name
	}
	if peer.user.Admin {
		return Caller{Name: caller.Name, Level: Operate}
	}
	caller.Advice = peer.user.Advice
	return caller
}

// certificateCaller returns the name with the highest level in a verified certificate.
func (p *policy) certificateCaller(state *tls.ConnectionState) (caller Caller, found bool) {
	if state == nil || len(state.VerifiedChains) == 0 {
		return Caller{}, false
	}
	cert := state.VerifiedChains[0][0]
	for name, l := range p.Names {
		if name == cert.Subject.CommonName || slices.Contains(cert.DNSNames, name) {
			if !found || l > caller.Level {
				caller = Caller{Name: name, Level: l}
				found = true
			}
		}
	}
	return caller, found
}

// tokenCaller identifies a client by its token. It tries rpc_auth, the tokens file, and the tokens
// of the cluster, in this order. An unknown token gets the level None.
//
// It compares hashes, so its duration reveals nothing about a token. It ignores space around the
// token, because the secrets of CI systems often keep the last newline of a file. Clients cannot
// trim the token themselves, because rpc_auth (p.Secret) may really begin or end with space. For
// the same reason, rpc_auth is compared with both the trimmed and the original token.
func (p *policy) tokenCaller(token string) Caller {
	hash := sha256.Sum256([]byte(strings.TrimSpace(token)))
	secret := sha256.Sum256([]byte(p.Secret))
	if p.Secret != "" && (secret == hash || secret == sha256.Sum256([]byte(token))) {
		return Caller{Name: "rpc_auth", Level: Operate}
	}

	// If several lines of the file have the hash, the highest level wins.
	caller := Caller{Name: Anonymous}
	inFile := false
	for _, t := range p.file {
		if t.hash != hash {
			continue
		}
		if found := t.caller(); found.Level >= caller.Level {
			caller = found
			inFile = true
		}
	}
	if p.Cluster == nil {
		return caller
	}

	tokens, errIncomplete := p.Cluster()
	if tokens != nil {
		// A revocation also applies to a token of the file, because a restore can copy such a
		// token into the cluster.
		if name, ok := tokens.revoked[hash]; ok {
			return Caller{Name: name + " (revoked)"}
		}
		if t, ok := tokens.valid[hash]; ok && !inFile {
			return t.caller()
		}
	}

	// While this agent may lack tokens of the cluster, an unknown token could still be valid.
	caller.Unchecked = !inFile && errIncomplete != nil
	return caller
}

func (t Token) caller() Caller {
	if t.Expired(time.Now()) {
		return Caller{Name: t.Name + " (expired)", Expires: t.Expires}
	}
	return Caller{Name: t.Name, Level: t.Level, Scope: t.Scope, Expires: t.Expires}
}
