// Package ui serves the web page: static files without any data. The page reads its data from
// packages webapi and consulapi, which check what the browser may do.
package ui

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/access"
)

// Prefix is the path of the handler: the page is at /ui/, and / leads there.
const (
	Prefix = "/"
	home   = "/ui/"
)

//go:embed page
var page embed.FS

// headers are sent with each file. Names and values of members are untrusted: the browser runs only
// the scripts of the page, and refuses to interpret text as HTML (trusted types).
var headers = map[string]string{
	"Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
	"Cross-Origin-Resource-Policy": "same-origin",
	"Referrer-Policy":              "no-referrer",
	"X-Content-Type-Options":       "nosniff",
	"X-Frame-Options":              "DENY",
	"Cache-Control":                "no-cache", // ask whether the agent has a new version
}

// types has the media type of each file extension, so that it does not depend on the host's tables.
var types = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

// Handler serves the page.
type Handler struct{}

// Level returns access.None: the page has a form for the token.
func (Handler) Level(*http.Request) access.Level { return access.None }

// ServeHTTP serves the embedded files below /ui/, and redirects / and /ui there.
func (Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/" || r.URL.Path+"/" == home {
		w.Header().Set("Location", home[1:]) // relative, because a proxy may serve the agent below a path
		w.WriteHeader(http.StatusFound)
		return
	}

	name, ok := strings.CutPrefix(r.URL.Path, home)
	if name == "" {
		name = "index.html"
	}
	content, err := page.ReadFile("page/" + name)
	switch {
	case !ok || err != nil:
		http.NotFound(w, r)
		return
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "method "+r.Method+" not allowed", http.StatusMethodNotAllowed)
		return
	}

	for key, value := range headers {
		w.Header().Set(key, value)
	}
	w.Header().Set("Content-Type", types[path.Ext(name)])
	w.Header().Set("ETag", fmt.Sprintf(`"%x"`, sha256.Sum256(content)))
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}
