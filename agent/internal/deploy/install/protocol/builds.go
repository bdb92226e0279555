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
	maxImages  = 32
	maxDigests = 3 // of one image
)

// Digests has the digest in the registry of each image of an install, by its ImageKey. That of a local
// build is "".
type Digests map[string]string

// ImageKey stands for the name of an image, which is secret in a release with files.
func ImageKey(name string) string {
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:8])
}

// Builds lists the builds with which a release has passed its deploy, as "KEY@sha256:...", separated by
// spaces. KEY is an ImageKey. An image has several if its tag has moved while the hosts pulled it.
type Builds string

var validBuild = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[0-9a-f]{16}@sha256:[0-9a-f]{64}$`)
})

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

// Of returns the digests of an image. It ignores all text that is no digest.
func (b Builds) Of(name string) (digests []string) {
	prefix := ImageKey(name) + "@"
	for build := range strings.FieldsSeq(string(b)) {
		digest, ofImage := strings.CutPrefix(build, prefix)
		if ofImage && validBuild().MatchString(build) && len(digests) < maxDigests {
			digests = append(digests, digest)
		}
	}
	return digests
}
