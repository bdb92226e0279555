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

func parseCheck(text string) (checkTarget, error) {
	invalid := errors.New("-check takes the path of a URL, such as /health, or a public URL, such as https://shop.example.com/health")
	if strings.ContainsAny(text, " \"\\") || strings.Contains(text, "${") {
		return checkTarget{}, invalid
	}
	if text == "" || strings.HasPrefix(text, "/") {
		return checkTarget{path: text}, nil
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil {
		return checkTarget{}, invalid
	}
	if u.Hostname() == "localhost" || net.ParseIP(u.Hostname()) != nil { // the user expects a request to that address
		return checkTarget{}, invalid
	}
	return checkTarget{u.Scheme, u.Host, u.RequestURI()}, nil
}

// defineCheck returns the check of the options, and the lines of its block. before is the service as the
// command has defined it earlier, or nil. Only a new service gets the field redirects: 0.5.0 refuses it,
// and a repeated command must turn nothing critical.
func defineCheck(o ServiceOptions, before *definition.Service) (map[string]any, string, error) {
	target, err := parseCheck(o.Check)
	kind := "http"
	if target.path == "" {
		kind = "tcp"
	}
	fields := map[string]any{kind: cmp.Or(target.path, strconv.Itoa(int(o.Port))), "interval": checkInterval}
	names := []string{kind, "interval"}
	strict := before == nil || slices.ContainsFunc(before.Checks, func(c definition.Check) bool { return c.Redirects != "" })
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
