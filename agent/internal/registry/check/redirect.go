package check

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

const (
	maxRedirects = 10 // the default of net/http
	// redirected is the status of an outcome that passes, with Result.Redirected.
	redirected service.Status = "redirected"
)

// redirects decides which redirects one run follows. A check of an instance must not follow one to the
// public name: it would test the load balancer, which has no server until a check passes.
type redirects struct {
	check definition.Check
	// public is the URL whose host and scheme the request has in its headers, or nil.
	public *url.URL

	seen     bool
	loop     bool     // there were more than maxRedirects
	away     *url.URL // the target on another host that was not followed
	samePath bool     // away has the path that was requested
}

// follow is the function for http.Client.CheckRedirect. With http.ErrUseLastResponse, the redirect
// itself becomes the answer.
func (r *redirects) follow(next *http.Request, via []*http.Request) error {
	r.seen = true
	local := r.check.AtInstance || r.check.Redirects == definition.RedirectsLocal
	switch {
	case r.check.DisableRedirects:
		return http.ErrUseLastResponse
	case local && !strings.EqualFold(next.URL.Hostname(), via[0].URL.Hostname()):
		r.away = next.URL
		r.samePath = cmp.Or(next.URL.Path, "/") == via[len(via)-1].URL.Path
		return http.ErrUseLastResponse
	case len(via) >= maxRedirects:
		r.loop = true
		return errors.New("stopped after 10 redirects")
	}
	return nil
}

// advice returns a hint for a request that got 400 or a redirect, or "". Applications with production
// settings give these answers unless they get the headers of a load balancer.
func advice(c definition.Check, req *http.Request) string {
	if !c.AtInstance || req.Host != "" {
		return ""
	}
	return "; to send the public name, use 'service init -check https://NAME" + req.URL.EscapedPath() + "'"
}

// redactedURL leaves out the parts of a URL that may be secret.
func redactedURL(u *url.URL) string {
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
}
