// Package httpserver is the HTTP listener of the agent. It limits connections and bodies, rejects
// requests that a web page in a browser on this host could have caused, and checks what the client
// may do.
//
// Behind a proxy, the agent's web page identifies itself with its token. A proxy replaces Host, and
// without TLS a browser sends no Sec-Fetch-Site. A write of the page then looks like one of another
// site. The listener accepts it only with a token in X-Gossip-Page-Token, which neither a browser
// nor a proxy adds by itself.
package httpserver

import (
	"bytes"
	"cmp"
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/system/descriptors"
)

// Limits of the listener.
const (
	readTimeout  = 10 * time.Second // for a request with its body
	writeTimeout = 12 * time.Minute // above the longest blocking query; from the first write, see stallWriter
	idleTimeout  = 2 * time.Minute  // between two requests
	closeTimeout = time.Second      // for clients that do not read their answer
	maxHeader    = 16 << 10         // bytes
	maxBody      = 1 << 20          // bytes
	maxReadBody  = 64 << 10         // bytes, of requests that change nothing
)

// Handler answers the requests below a path.
type Handler interface {
	http.Handler
	// Level returns the level below which a request is rejected before its body is read. Unless that
	// is access.None, the context of the request has the caller.
	Level(r *http.Request) access.Level
}

// Config sets up a Server.
type Config struct {
	Guard *access.Guard
	Audit access.Audit
	// TLS is for the listeners with TLS; nil if there are none.
	TLS *tls.Config
	// Handlers by the beginning of the path. The longest one answers.
	Handlers map[string]Handler
	Log      *log.Logger
	// MaxConns and MaxClientConns limit the connections of all clients and of one other host.
	MaxConns, MaxClientConns int
	// Vital selects requests that are also answered above these limits, like those that need no level.
	// They must not wait for a change. Optional.
	Vital func(*http.Request) bool
}

// Server answers HTTP requests. Safe for concurrent use.
type Server struct {
	cfg    Config
	http   *http.Server
	hosts  map[string]bool // names of this host
	cross  *http.CrossOriginProtection
	cancel context.CancelFunc // of all requests
	conns  conns
}

// New returns a Server. Serve starts it.
func New(cfg Config) *Server {
	s := &Server{
		cfg:   cfg,
		hosts: map[string]bool{"localhost": true},
		cross: http.NewCrossOriginProtection(),
		conns: conns{
			limit:        descriptors.HTTP.Cap(cfg.MaxConns),
			configured:   cfg.MaxConns,
			clientLimit:  cfg.MaxClientConns,
			refusedLimit: descriptors.HTTPRefused.Cap(maxRefused),
			log:          cfg.Log,
			open:         map[net.Conn]*conn{},
			count:        map[netip.Addr]int{},
			places:       map[net.Conn]*list.Element{},
		},
	}
	if name, err := os.Hostname(); err == nil {
		s.hosts[strings.ToLower(name)] = true
	}

	var life context.Context
	life, s.cancel = context.WithCancel(context.Background())
	s.http = &http.Server{
		BaseContext:    func(net.Listener) context.Context { return life },
		Handler:        http.HandlerFunc(s.serve),
		ErrorLog:       log.New(&quietLog{out: cfg.Log}, "", 0),
		MaxHeaderBytes: maxHeader,
		ReadTimeout:    readTimeout,
		WriteTimeout:   writeTimeout,
		IdleTimeout:    idleTimeout,
		ConnContext:    s.conns.accept,
		ConnState:      s.conns.changed,
	}
	return s
}

// quietLog logs one failed TLS handshake a minute, because any host can cause them.
type quietLog struct {
	out  *log.Logger
	last time.Time // log.Logger serializes the writes
}

func (q *quietLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("TLS handshake error")) {
		if time.Since(q.last) < time.Minute {
			return len(line), nil
		}
		q.last = time.Now()
	}
	q.out.Printf("[WARN] %s", line)
	return len(line), nil
}

// Serve accepts connections until Close, and returns nil then. It can be called for several
// listeners. There is no HTTP/2, so that the limits for connections also limit the requests.
func (s *Server) Serve(l net.Listener, secure bool) error {
	if secure {
		l = tls.NewListener(l, s.cfg.TLS)
	} else {
		l = batchListener{l}
	}
	if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("HTTP listener %s: %w", l.Addr(), err)
	}
	return nil
}

// Close cancels all requests and waits for them.
func (s *Server) Close() error {
	s.cancel()
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if s.http.Shutdown(ctx) == nil {
		return nil
	}
	return s.http.Close()
}

// serve finds the handler of a request, and rejects the request if it comes from another web site.
// If the handler needs a level of access, serveRestricted makes the further checks.
func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Content-Type-Options", "nosniff") // a browser must not run a value as a script
	h := s.handler(r.URL.Path)
	if h == nil {
		http.NotFound(w, r)
		return
	}
	needs := h.Level(r)

	// Reject cross-origin requests, with one exception. Behind a proxy, the agent's own web page also
	// looks cross-origin. Such a request continues if it has the page's token, and if the handler
	// needs a level: otherwise the token would never be verified.
	crossOrigin := s.cross.Check(r) != nil
	fromOtherSite := crossOrigin && (needs == access.None || !proxiedPage(r))
	if fromOtherSite || embeddedByOtherSite(r) {
		anonymous := access.Caller{Name: access.Anonymous, Addr: r.RemoteAddr}
		s.cfg.Audit.Refused(anonymous, r.Method+" "+r.URL.Path, "comes from another web site")
		http.Error(w, "requests of other web sites are rejected", http.StatusForbidden)
		return
	}

	// A request that needs no level is answered even above the connection limits.
	c := r.Context().Value(connKey{}).(*conn)
	if needs == access.None {
		if s.conns.isRefused(c) {
			w.Header().Set("Connection", "close")
		}
		h.ServeHTTP(&stallWriter{ResponseWriter: w, conn: c.nc}, r)
		return
	}
	s.serveRestricted(w, r, h, c, needs, crossOrigin)
}

// serveRestricted passes a request to the handler h if the caller has the level that it needs, and if
// its connection c is within the limits. crossOrigin means that only the request's token counts.
func (s *Server) serveRestricted(
	w http.ResponseWriter, r *http.Request, h Handler, c *conn, needs access.Level, crossOrigin bool,
) {
	credentials, hint := s.clientOf(r, c, needs, crossOrigin)
	rights := s.cfg.Guard.Caller(credentials)
	if rights.Unchecked { // the agent cannot tell at the moment whether the token is valid
		w.Header().Set("Retry-After", "1")
		http.Error(w, api.ErrTokenUnchecked.Error(), http.StatusServiceUnavailable)
		return
	}

	// A health check can be aimed at this agent, and its output shows the answer. So a check without a
	// token gets at most the level read, whatever other local programs may do.
	caller := rights
	caller.Addr = r.RemoteAddr
	withoutToken := credentials.Token == "" || rights.TokenIgnored
	if fromHealthCheck(r) && credentials.Local && withoutToken {
		caller.Level = min(caller.Level, access.Read)
	}
	if caller.Unprivileged && forwarded(r) {
		caller.Advice = "the request comes through a proxy, so the proxy's user does not count"
	}
	if caller.Level < needs {
		s.denyPermission(w, r, caller, needs, hint)
		return
	}

	if !readBody(w, r, needs) {
		return
	}
	if admitted := s.admitRequest(w, r, c); !admitted {
		return
	}

	// Close the connection if the client's rights change during the request. Writes without a token
	// are exempt: they end soon, and a reload that changes the rights must still get its answer.
	if credentials.Token != "" || needs == access.Read {
		stopWatching := s.cfg.Guard.Watch(credentials, rights, c.close)
		defer stopWatching()
	}

	if batch, ok := c.nc.(*batchConn); ok {
		w = batchWriter{w, batch}
	}
	w = &stallWriter{ResponseWriter: w, conn: c.nc}
	h.ServeHTTP(sharingWriter{w}, r.WithContext(access.WithCaller(r.Context(), caller)))
}

// denyPermission logs and answers a request whose caller has too low a level. The answer ends with
// hint, unless the caller has a more specific problem.
func (s *Server) denyPermission(w http.ResponseWriter, r *http.Request, caller access.Caller, needs access.Level, hint string) {
	if expiry := caller.Expiry(); expiry != "" {
		hint = "; " + expiry
	} else if caller.Advice != "" {
		hint = "; " + caller.Advice
	} else if caller.Unprivileged {
		hint = ", or a user in admin_group"
	}

	// Log only the path, because the query may have a token.
	s.cfg.Audit.Refused(caller, r.Method+" "+r.URL.Path, caller.Lacks(needs))
	text := fmt.Sprintf("Permission denied: this needs a token of level %s%s", needs, hint)
	http.Error(w, text, http.StatusForbidden)
}

// admitRequest applies the connection limits. Above a limit, it admits only a request that Config.Vital
// selects, such as one for metrics, and answers any other with 429. In both cases, the connection is
// closed after the answer.
func (s *Server) admitRequest(w http.ResponseWriter, r *http.Request, c *conn) bool {
	refusal := s.conns.use(c)
	if refusal == "" {
		return true
	}

	w.Header().Set("Connection", "close")
	if s.cfg.Vital != nil && s.cfg.Vital(r) {
		s.conns.extend(c)
		return true
	}
	w.Header().Set("Retry-After", "1")
	http.Error(w, refusal, http.StatusTooManyRequests)
	return false
}

// clientOf returns the credentials of a request. client.Local gives it the rights of a program on this
// host. If a request over loopback does not get them, hint may have the reason, as a clause to append
// to "Permission denied".
func (s *Server) clientOf(r *http.Request, c *conn, needs access.Level, crossOrigin bool) (client access.Client, hint string) {
	client = access.Client{Token: token(r), TLS: r.TLS, Peer: &c.peer}

	// The connection of a proxy shows the proxy's user, who may be root, and not the client. Without a
	// known user, a request gets at most default_level.
	if forwarded(r) {
		client.Peer = nil
	}

	// A client could gain rights by registering a check that calls the agent. So a check counts as
	// local only for reads, and never if a token with a scope has registered it.
	checkWrites := fromHealthCheck(r) && needs > access.Read
	scopedCheck := r.Header[access.ScopedCheckHeader] != nil

	switch {
	case crossOrigin:
		client.TLS = nil // only the token counts: a browser presents its certificate for any page
	case !c.addr.IsLoopback(): // another host has only its token or certificate
	case !s.isLocalHost(r.Host): // may be DNS rebinding
		hint = ", because the Host header does not name this host; or use localhost"
	case checkWrites || scopedCheck:
		hint = ", because the request comes from a health check"
	default:
		client.Local = true
	}
	return client, hint
}

// proxyHeaders are the headers by which a proxy marks the requests that it forwards.
var proxyHeaders = []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip", "Via"}

// forwarded reports whether a request comes through a proxy. Any client can claim that, so it must
// never add a right.
func forwarded(r *http.Request) bool {
	return slices.ContainsFunc(proxyHeaders, func(name string) bool { return r.Header[name] != nil })
}

func fromHealthCheck(r *http.Request) bool { return r.Header[access.CheckHeader] != nil }

// embeddedByOtherSite reports whether a page of another site has sent the request, other than by a link. Even
// a GET can make the agent ask all members, and its status shows whether an entry exists.
func embeddedByOtherSite(r *http.Request) bool {
	site := r.Header.Get("Sec-Fetch-Site")
	return (site == "cross-site" || site == "same-site") && r.Header.Get("Sec-Fetch-Dest") != "document"
}

// pageToken is the header in which the web page sends its token. A proxy may add the headers of
// Consul's clients to every request, so those do not show who has caused it.
const pageToken = "X-Gossip-Page-Token"

// proxiedPage reports whether a request whose Origin differs from its Host may come from the web
// page. A proxy replaces Host, and without TLS browsers send no Sec-Fetch-Site. Such a request looks
// like one after DNS rebinding, except that a page of another site does not know a token.
func proxiedPage(r *http.Request) bool {
	return r.Header.Get("Sec-Fetch-Site") == "" && r.Header.Get(pageToken) != ""
}

func (s *Server) handler(path string) Handler {
	var found Handler
	longest := -1
	for prefix, h := range s.cfg.Handlers {
		if strings.HasPrefix(path, prefix) && len(prefix) > longest {
			found = h
			longest = len(prefix)
		}
	}
	return found
}

// token returns the token of a request, or "". Consul's clients use three forms.
func token(r *http.Request) string {
	if secret := cmp.Or(r.Header.Get(pageToken), r.Header.Get("X-Consul-Token")); secret != "" {
		return secret
	}
	if secret, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok {
		return secret
	}
	if !strings.Contains(r.URL.RawQuery, "token=") {
		return ""
	}
	return r.URL.Query().Get("token")
}

// isLocalHost reports whether a Host header is a name of this host, an IP address, or empty. A web page can
// let its own host name point to 127.0.0.1 (DNS rebinding). Then the browser sends that name.
func (s *Server) isLocalHost(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(strings.Trim(host, "[]"), ".")
	_, err := netip.ParseAddr(host)
	return err == nil || host == "" || s.hosts[strings.ToLower(host)]
}

// readBody reads the body into memory, so that a slow client holds only a connection. If that
// fails, it answers the request and returns false.
func readBody(w http.ResponseWriter, r *http.Request, needs access.Level) bool {
	if r.ContentLength == 0 {
		return true
	}

	limit := int64(maxBody)
	if needs == access.Read {
		limit = maxReadBody
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		http.Error(w, fmt.Sprintf("the body is too large: the limit is %d bytes", limit), http.StatusRequestEntityTooLarge)
	case err != nil:
		http.Error(w, "cannot read the body: "+err.Error(), http.StatusBadRequest)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return err == nil
}
