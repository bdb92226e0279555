package install

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

// A tag can move to another build. So each install records the IDs of its images, and a return to
// its release sets the tags on the host back to them. Containers keep the tag as the name of their
// image, which the observer and the user's own Compose commands need. A restart takes the tag as it
// is, as it takes edited files.

// keptBuilds is the number of installs whose builds are remembered. A release can have two.
const keptBuilds = 2 * keptReleases

// build identifies the image that a tag has named.
type build struct {
	ID string `json:"id"`
	// Digest is REPOSITORY@sha256:..., or "" if the image is not from a registry.
	Digest string `json:"digest,omitempty"`
}

// bareDigest returns Digest without its repository.
func (b build) bareDigest() string {
	_, digest, _ := strings.Cut(b.Digest, "@")
	return digest
}

// installedBuilds has the images of one install.
type installedBuilds struct {
	Release string           `json:"release"`
	Files   string           `json:"files,omitempty"`
	Rollout string           `json:"rollout,omitempty"` // the deploy that has brought them
	Images  map[string]build `json:"images"`            // by name
}

func (b installedBuilds) id() bundle.ID { return bundle.ID{Tag: b.Release, Files: b.Files} }

// buildOf returns the build of an image with a name. It prefers the digest in the name's repository.
func buildOf(name string, found image, inRegistry bool) build {
	b := build{ID: found.ID}
	if inRegistry && len(found.RepoDigests) > 0 {
		at := slices.IndexFunc(found.RepoDigests, func(digest string) bool {
			repository, _, _ := strings.Cut(digest, "@")
			return strings.HasPrefix(name, repository+":")
		})
		b.Digest = found.RepoDigests[max(at, 0)]
	}
	return b
}

// buildsOf returns the images of the latest install of a release, or nil.
func (s state) buildsOf(release bundle.ID) map[string]build {
	for _, b := range s.Builds {
		if b.id() == release {
			return b.Images
		}
	}
	return nil
}

// noteBuilds records the images of an install. If its release had other images before, these stay
// behind it, because the deploy may still be rolled back.
func (s *state) noteBuilds(order protocol.Order, images map[string]build) {
	latest := installedBuilds{Release: order.Release, Files: order.Files, Rollout: order.Rollout, Images: images}
	ofRelease := func(b installedBuilds) bool { return b.id() == order.ID() }
	earlier := where(s.Builds, ofRelease)
	sameID := func(a, b build) bool { return a.ID == b.ID }
	if len(earlier) > 0 && maps.EqualFunc(earlier[0].Images, images, sameID) {
		latest.Rollout = earlier[0].Rollout // a rollback of this install must not forget them
		earlier = earlier[1:]
	}

	others := slices.DeleteFunc(slices.Clone(s.Builds), ofRelease)
	s.Builds = slices.Concat([]installedBuilds{latest}, earlier[:min(len(earlier), 1)], others)
	s.Builds = s.Builds[:min(len(s.Builds), keptBuilds)]
}

// forgetBuilds drops the images that a failed deploy has brought.
func (s *state) forgetBuilds(rollout string) {
	s.Builds = where(s.Builds, func(b installedBuilds) bool { return b.Rollout != rollout })
}

// adoptBuilds corrects the builds of the installed release if the user has started others, as
// with "docker compose pull" and "up". A return must bring back what ran, unless that crashes.
func (in Installer) adoptBuilds(ctx context.Context, s *state, now compose.Containers) {
	if !s.current() {
		return
	}

	builds := s.buildsOf(s.Last.Order.ID())
	for _, c := range now {
		name := c.Config.Image
		recorded, ok := builds[name]
		otherBuild := ok && c.Image != recorded.ID
		startedByUser := c.Created.After(s.Last.Expected.Ended)
		if otherBuild && startedByUser && c.Runs() && !crashed(c) {
			found, _ := in.image(ctx, c.Image) // after an error, the build has no digest
			found.ID = c.Image
			builds[name] = buildOf(name, found, recorded.Digest != "")
		}
	}
}

// hasOwnBuild reports whether the install starts an image, and only its tag decides which build that is.
func (r *replacement) hasOwnBuild(i releaseImage) bool {
	users := r.active.Where(func(s compose.Service) bool { return s.ImageOf(r.order.Release) == i.name })
	rebuilt := slices.ContainsFunc(users, func(s compose.Service) bool { return s.Rebuilds })
	return len(users) > 0 && !rebuilt && !strings.Contains(i.name, "@")
}

// tag gives an image a name, and reports whether that has succeeded.
func (in Installer) tag(ctx context.Context, source, name string) bool {
	_, err := in.System.Output(ctx, docker("tag", "--", source, name))
	return err == nil
}

// pullAs is tag for an image that it first pulls, as REPOSITORY@sha256:....
func (in Installer) pullAs(ctx context.Context, source, name string) bool {
	return in.System.Run(ctx, releaseImage{name: source}.pull()) == nil && in.tag(ctx, source, name)
}

// restoreBuild sets the tag of an image back to its recorded build, if the order returns to that. It
// never fails the install: without the build, the tag applies as it is.
func (r *replacement) restoreBuild(ctx context.Context, i releaseImage) releaseImage {
	wanted, recorded := r.state.buildsOf(r.order.ID())[i.name]
	if !r.order.keepsBuilds || !recorded || i.found.ID == wanted.ID {
		return i
	}

	restored := r.tag(ctx, wanted.ID, i.name)
	// Ask the registry only if the install needs it anyway. One that hangs must not hold up an undo.
	if !restored && i.missing && wanted.Digest != "" {
		restored = r.pullAs(ctx, wanted.Digest, i.name)
		i.fromRegistry = restored
	}

	if !restored && r.testedDigests(i) != nil {
		return i // fetchTestedBuild decides
	}
	if !restored {
		r.warn("the earlier image of %s is no longer on the host, so the host uses the tag, which may point to another build", i.service)
		return i
	}
	if !i.missing {
		r.warn("the tag of the image of %s had moved to another build, and was set back", i.service)
	}
	i.found, _ = r.image(ctx, i.name) // after an error, no build is recorded
	i.pullable = wanted.Digest != ""
	i.missing = false
	i.needsPull = false
	return i
}
