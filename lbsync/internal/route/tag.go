// Package route finds what a configuration does not name: the services for service "*", and the
// routes that instances claim with tags. It is pure. Its result is a Table, from which package
// config makes ordinary services and backends.
package route

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Prefix begins the key of each entry that names the owner of a route.
//
// An entry decides the owner, because local memory would let load balancers disagree, the alphabet
// would let newcomers steal routes, and closing a disputed route would make a typo an outage.
const Prefix = "lbsync/routes/"

// MaxLength is the maximum size of a route in bytes.
const MaxLength = 200

var (
	// namePattern matches the names of services that can also be names of blocks and files.
	namePattern    = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$`)
	labelPattern   = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	segmentPattern = regexp.MustCompile(`^[A-Za-z0-9_~-][A-Za-z0-9._~-]*$`)
)

// IsDomain reports whether a name can be one of Rules.Domains.
func IsDomain(name string) bool {
	for label := range strings.SplitSeq(name, ".") {
		if !labelPattern.MatchString(label) {
			return false
		}
	}
	return len(name) <= MaxLength
}

// Parse returns a route in its only form: HOST or HOST/PATH, with the host in lower case, and
// without a final slash. An empty host means the first domain. The error is a clause.
func Parse(text string, domains []string) (string, error) {
	if text == "" {
		return "", errors.New("it has neither a host nor a path")
	}
	// Some other letters become ASCII in lower case.
	if strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII }) {
		return "", errors.New("it has characters outside ASCII")
	}

	host, path, _ := strings.Cut(text, "/")
	host = cmp.Or(strings.ToLower(host), domains[0])
	label, parent, _ := strings.Cut(host, ".")
	below := slices.Contains(domains, parent) && labelPattern.MatchString(label)
	if !below && !slices.Contains(domains, host) {
		return "", fmt.Errorf("its host is neither %s nor one label below", strings.Join(domains, " nor "))
	}

	route := host
	if path != "" {
		path = strings.TrimSuffix(path, "/")
		route += "/" + path
		for segment := range strings.SplitSeq(path, "/") {
			if !segmentPattern.MatchString(segment) {
				return "", errors.New("each segment of its path must consist of letters, digits and ._~-, " +
					"and must not begin with a dot")
			}
		}
	}
	if len(route) > MaxLength {
		return "", fmt.Errorf("it is longer than %d bytes", MaxLength)
	}
	return route, nil
}

// Tag is a tag of an instance that asks for a route.
type Tag struct {
	Text    string
	Route   string // empty if the tag is refused
	Refusal string // why it is refused, as a clause
}

// Tags returns the route tags among the tags of an instance.
//
// If one has an option, all are refused. To skip only "/admin allow=10.0.0.0/8" would publish that
// path through the route "/" of the same instance.
func Tags(tags, domains []string) (list []Tag) {
	for _, tag := range tags {
		text, ok := strings.CutPrefix(tag, "route=")
		if !ok {
			text, ok = strings.CutPrefix(tag, "urlprefix-") // as in Fabio
		}
		if !ok {
			continue
		}
		if len(strings.Fields(text)) > 1 {
			return []Tag{{Text: tag, Refusal: "options are not supported, so the instance gets no route at all"}}
		}

		route, err := Parse(text, domains)
		if err != nil {
			list = append(list, Tag{Text: tag, Refusal: err.Error()})
		} else {
			list = append(list, Tag{Text: tag, Route: route})
		}
	}
	return list
}

// Claimed returns the routes that an instance with these tags claims.
func Claimed(tags, domains []string) map[string]bool {
	routes := map[string]bool{}
	for _, tag := range Tags(tags, domains) {
		if tag.Refusal == "" {
			routes[tag.Route] = true
		}
	}
	return routes
}
