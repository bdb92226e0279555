package observe

import (
	"cmp"
	"strings"
)

// reference is the name of an image, without the defaults of Docker Hub.
type reference struct{ repository, tag, digest string }

func parseReference(image string) (r reference) {
	image, r.digest, _ = strings.Cut(image, "@")
	if colon := strings.LastIndex(image, ":"); colon > strings.LastIndex(image, "/") {
		r.tag = image[colon+1:]
		image = image[:colon]
	}
	for _, prefix := range []string{"index.docker.io/", "docker.io/", "library/"} {
		image = strings.TrimPrefix(image, prefix)
	}
	r.repository = image
	if r.digest == "" {
		r.tag = cmp.Or(r.tag, "latest")
	}
	return r
}

// satisfies reports whether r is the wanted image. If want has a digest, only that counts, because
// Docker then ignores the tag.
func (r reference) satisfies(want reference) bool {
	if want.digest != "" {
		return r.digest == want.digest
	}
	return r.repository == want.repository && r.tag == want.tag
}

func (r reference) release() string { return strings.Trim(r.tag+"@"+r.digest, "@") }
