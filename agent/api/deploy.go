package api

import (
	"errors"
	"fmt"
	"strings"
)

// DeployKey returns the key that has the release of a service. The name is not at its end, because
// filters of handlers are prefixes: release/web would also match release/web-admin.
func DeployKey(service string) string { return "deploy/" + service + "/release" }

// maxRelease has room for a tag of 128 characters with its digest.
const maxRelease = 200

// CheckRelease returns an error unless a text is a release: a name, a tag, or TAG@sha256:DIGEST.
// Programs can use a release as an argument, and as the name of a file.
func CheckRelease(release string) error {
	invalid := func(r rune) bool {
		letter := ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z')
		digit := '0' <= r && r <= '9'
		return !letter && !digit && !strings.ContainsRune("._-+:@", r)
	}

	switch {
	case release == "":
		return errors.New("the release is empty")
	case len(release) > maxRelease:
		return fmt.Errorf("invalid release %.40q...: the limit is %d characters", release, maxRelease)
	case strings.ContainsFunc(release, invalid):
		return fmt.Errorf("invalid release %q: use only letters, digits and . _ - + : @", release)
	case release[0] == '-' || release[0] == '.':
		return fmt.Errorf("invalid release %q: it must not begin with - or a dot", release)
	}
	return nil
}
