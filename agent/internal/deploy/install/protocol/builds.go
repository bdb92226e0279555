package protocol

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Limits of Builds, which must fit into a message.
const (
	maxImages  = 24
	maxDigests = 3 // of one image
)

// Digests has the Identity of each image of an install, by its ImageKey. That of a local build is "".
type Digests map[string]string

// Identity joins the digest of an image in its registry with its ID on a host. Only the digest can be
// pulled, and is the same for all image stores and architectures. Only the ID survives "docker save".
func Identity(digest, id string) string {
	if !validDigest().MatchString(id) {
		return digest
	}
	return digest + "," + id
}

// ImageKey stands for the name of an image, which is secret in a release with files.
func ImageKey(name string) string {
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:8])
}

// Builds lists the builds with which a release has passed its deploy, as "KEY@IDENTITY", separated by
// spaces. KEY is an ImageKey. An image has several if its tag has moved while the hosts pulled it, or if
// they have different IDs for it.
type Builds string

const digestPattern = `sha256:[0-9a-f]{64}`

var (
	validDigest = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^` + digestPattern + `$`) })
	validBuild  = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^[0-9a-f]{16}@` + digestPattern + `(,` + digestPattern + `)?$`)
	})
)

// BuildsOf combines the digests of hosts. It omits an image of which any host has a local build,
// because a new host may get such a build, too.
func BuildsOf(hosts []Digests) Builds {
	byImage := map[string][]string{}
	for _, digests := range hosts {
		for key, digest := range digests {
			if build := key + "@" + digest; !slices.Contains(byImage[key], build) {
				byImage[key] = append(byImage[key], build)
			}
		}
	}

	invalid := func(build string) bool { return !validBuild().MatchString(build) }
	maps.DeleteFunc(byImage, func(_ string, builds []string) bool { return slices.ContainsFunc(builds, invalid) })

	var all []string
	keys := slices.Sorted(maps.Keys(byImage))
	for _, key := range keys[:min(len(keys), maxImages)] {
		builds := byImage[key]
		all = append(all, builds[:min(len(builds), maxDigests)]...)
	}
	return Builds(strings.Join(all, " "))
}

// Of returns the digests of an image in its registry.
func (b Builds) Of(name string) (digests []string) {
	for _, identity := range b.identities(name) {
		if digest, _, _ := strings.Cut(identity, ","); !slices.Contains(digests, digest) {
			digests = append(digests, digest)
		}
	}
	return digests
}

// HasID reports whether a host has tested an image with an ID.
func (b Builds) HasID(name, id string) bool {
	return slices.ContainsFunc(b.identities(name), func(identity string) bool { return strings.HasSuffix(identity, ","+id) })
}

// identities returns each Identity of an image. It ignores all other text.
func (b Builds) identities(name string) (list []string) {
	prefix := ImageKey(name) + "@"
	for build := range strings.FieldsSeq(string(b)) {
		identity, ofImage := strings.CutPrefix(build, prefix)
		if ofImage && validBuild().MatchString(build) && len(list) < maxDigests {
			list = append(list, identity)
		}
	}
	return list
}
