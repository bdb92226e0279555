package definition

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// SmokeMeta is the key of Service.Meta that has the paths of the smoke test, separated by spaces.
const SmokeMeta = "gossip-smoke"

// BriefSmokeTime is how long a path may take before an install, and still count as passing.
const BriefSmokeTime = 5 * time.Second

// maxSmokePaths limits the requests that a host gets at once, just after its start.
const maxSmokePaths = 8

// CheckSmokePaths returns an error unless the paths can be those of a smoke test.
func CheckSmokePaths(paths []string) error {
	if len(paths) > maxSmokePaths || len(strings.Join(paths, " ")) > maxMetaValue {
		return fmt.Errorf("a smoke test has at most %d paths, and %d bytes in all", maxSmokePaths, maxMetaValue)
	}

	needsEscape := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`"\#{}`, r) }
	for i, path := range paths {
		_, err := url.ParseRequestURI(path)
		switch {
		case !strings.HasPrefix(path, "/"):
			return fmt.Errorf("%q is not the path of a URL, such as /products", path)
		case err != nil || strings.ContainsFunc(path, needsEscape):
			return fmt.Errorf("the path %q has a character that needs an escape, such as %%20 for a space", path)
		case slices.Contains(paths[:i], path):
			return fmt.Errorf("the path %q is named twice", path)
		}
	}
	return nil
}

// SmokePaths returns the paths that a deploy requests before the instance gets traffic again.
func (s Service) SmokePaths() []string {
	if s.Port == 0 {
		return nil
	}
	return strings.Fields(s.Meta[SmokeMeta])
}

// SpeaksHTTP reports whether an HTTP check shows that the port of the service takes such requests.
// A database may have an HTTP check of another port, and may block a host that sends HTTP to its
// own. member is the address of the agent.
func (s Service) SpeaksHTTP(member string) bool {
	_, _, found := s.checkOfPort(member)
	return found
}

// checkOfPort returns the first HTTP check of the service's port, and its URL.
func (s Service) checkOfPort(member string) (_ Check, _ *url.URL, found bool) {
	for _, c := range s.Checks {
		c = c.At(s, member)
		target, err := url.Parse(c.HTTP)
		if c.Type == TypeHTTP && err == nil && c.TCPPort() == strconv.Itoa(int(s.Port)) {
			return c, target, true
		}
	}
	return Check{}, nil, false
}

// SmokeCheck returns the request for a path of the smoke test. It is a GET with the address, the
// headers and the rules of the first HTTP check of the service's port. Without such a check, it is
// plain HTTP to the address that clients use. member is the address of the agent.
func (s Service) SmokeCheck(path, member string) Check {
	c, target, found := s.checkOfPort(member)
	if !found {
		return Check{Type: TypeHTTP, HTTP: path, Redirects: RedirectsLocal, OutputMaxSize: MaxOutput}.At(s, member)
	}

	origin := url.URL{Scheme: target.Scheme, User: target.User, Host: target.Host}
	c.HTTP = origin.String() + path
	c.Method = ""
	c.Body = ""
	c.AtInstance = true // a redirect to the public name would test the other hosts
	return c
}
