package setup

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/internal/registry/definition"
)

const checkInterval = "2s"

// checkTarget is the option -check. With a host, the instance gets the request that a load balancer would
// send for that URL.
type checkTarget struct{ scheme, host, path string }

// parseCheck reads the option -check: "", a path, or a public URL with a host name.
func parseCheck(text string) (checkTarget, error) {
	errInvalid := errors.New("-check takes the path of a URL, such as /health, " +
		"or a public URL, such as https://shop.example.com/health")
	if strings.ContainsAny(text, " \"\\") || strings.Contains(text, "${") {
		return checkTarget{}, errInvalid
	}
	if text == "" || strings.HasPrefix(text, "/") {
		return checkTarget{path: text}, nil
	}

	u, err := url.Parse(text)
	if err != nil {
		return checkTarget{}, errInvalid
	}
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	if !isHTTP || u.Hostname() == "" || u.User != nil {
		return checkTarget{}, errInvalid
	}

	// With an address, the user would expect a request to it. But the host only becomes a header.
	if u.Hostname() == "localhost" || net.ParseIP(u.Hostname()) != nil {
		return checkTarget{}, errInvalid
	}
	return checkTarget{u.Scheme, u.Host, u.RequestURI()}, nil
}

// defineCheck returns the check of the options, both as fields and as the lines of its HCL block.
// before is the service as the command has defined it earlier, or nil.
func defineCheck(o ServiceOptions, before *definition.Service) (map[string]any, string, error) {
	target, err := parseCheck(o.Check)
	kind := "http"
	if target.path == "" {
		kind = "tcp"
	}
	fields := map[string]any{kind: cmp.Or(target.path, strconv.Itoa(int(o.Port))), "interval": checkInterval}
	names := []string{kind, "interval"} // in the order of the lines

	// A new HTTP check allows only local redirects. An existing check without that field does not get
	// it: repeating the command must not make a check fail.
	hasRedirects := func(c definition.Check) bool { return c.Redirects != "" }
	strict := before == nil || slices.ContainsFunc(before.Checks, hasRedirects)
	if target.path != "" && strict {
		fields["redirects"] = definition.RedirectsLocal
		names = append(names, "redirects")
	}

	var b strings.Builder
	for _, name := range names {
		fmt.Fprintf(&b, "    %-8s = %q\n", name, fields[name])
	}
	if target.host != "" {
		fields["header"] = map[string]any{"Host": []any{target.host}, "X-Forwarded-Proto": []any{target.scheme}}
		fmt.Fprintf(&b, "    header   = { Host = [%q], X-Forwarded-Proto = [%q] }\n", target.host, target.scheme)
	}
	return fields, b.String(), err
}
