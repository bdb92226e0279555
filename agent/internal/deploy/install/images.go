package install

import (
	"context"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/deploy/install/plan"
)

// keptReleases is the number of releases whose images stay, so that an undo needs no registry.
const keptReleases = 3

// images lists the images of one release that have come from a registry, and that the installer may
// therefore remove. Other images belong to the user.
type images struct {
	Release string   `json:"release"`
	Pulled  []string `json:"pulled,omitempty"`
}

// image is a part of the output of "docker image inspect".
type image struct {
	ID          string
	RepoDigests []string
	Config      struct {
		Env     []string
		Volumes map[string]struct{}
	}
	// ContainerConfig is filled only by Docker's classic builder.
	ContainerConfig struct{ Volumes map[string]struct{} }
}

// inRegistry reports whether the image was pulled or pushed. With the image store of containerd, that
// is not known: each image has its ID as a digest.
func (i image) inRegistry() bool {
	return slices.ContainsFunc(i.RepoDigests, func(digest string) bool { return !strings.HasSuffix(digest, i.ID) })
}

func (in Installer) image(ctx context.Context, name string) (image, error) {
	var list [1]image
	err := in.inspect(ctx, &list, "image", name)
	return list[0], err
}

// releaseImage is an image that a release needs.
type releaseImage struct {
	name, service string
	found         image  // zero if it is missing
	missing       bool   // the host lacks it
	pullable      bool   // a registry may have it
	local         bool   // its pull_policy forbids a pull
	fromRegistry  bool   // the host has it from a registry
	needsPull     bool   // the order requires a pull
	stock         bool   // its name lacks the release, so the installer never removes it
	platform      string // "" is that of the host
}

func (i releaseImage) pull() Command {
	c := docker("pull", "--quiet")
	if i.platform != "" {
		c.Args = append(c.Args, "--platform="+i.platform)
	}
	c.Args = append(c.Args, "--", i.name)
	c.Inherit = true // for credential helpers
	return c
}

func (i releaseImage) failure(err error) error {
	return because("the image of "+i.service+" cannot be pulled", err)
}

// imagesOf returns what installs have noted about a release.
func (s state) imagesOf(release string) images {
	if at := slices.IndexFunc(s.Images, func(i images) bool { return i.Release == release }); at >= 0 {
		return s.Images[at]
	}
	return images{Release: release}
}

// namesRegistry reports whether the name of an image begins with a registry. Any other name could
// be that of a local build, and a pull would ask Docker Hub for it.
func namesRegistry(image string) bool {
	host, _, hasPath := strings.Cut(image, "/")
	return hasPath && (host == "localhost" || strings.ContainsAny(host, ".:"))
}

// newTag reports whether a deploy brings another tag than the installed one.
func (r *replacement) newTag() bool { return r.order.Deploys() && r.order.Release != r.state.Release }

// knownImages returns the images of the recent releases.
func (r *replacement) knownImages() (names []string) {
	for _, known := range r.state.Images {
		names = append(names, known.Pulled...)
		for _, s := range r.active.Released() {
			names = append(names, s.ImageOf(known.Release))
		}
	}
	return names
}

// releaseImages returns each image of the release once, and decides whether it must be pulled.
// Images of inactive profiles are never pulled, but they are listed, because a migration may have
// pulled them before the deploy.
func (r *replacement) releaseImages(ctx context.Context) (list []releaseImage) {
	noted := slices.Concat(r.state.imagesOf(r.order.Release).Pulled, r.download.Added) // pulled earlier
	for _, s := range slices.Concat(r.active, r.inFiles).Released() {
		i := releaseImage{name: s.ImageOf(r.order.Release), service: s.Name, local: s.Local}
		if slices.ContainsFunc(list, func(seen releaseImage) bool { return seen.name == i.name }) {
			continue
		}

		found, err := r.image(ctx, i.name)
		i.found = found
		i.missing = err != nil
		i.fromRegistry = err == nil && (found.inRegistry() || slices.Contains(noted, i.name))

		// After a failed deploy or migration, users often push a corrected image under the same tag.
		// Other hosts would pull that. So when a deploy brings another tag, pull the image even if
		// the host has it, provided that it comes from a registry.
		i.pullable = i.fromRegistry || (namesRegistry(i.name) && !s.Local)
		mayBeOutdated := r.newTag() && i.pullable

		// pull_policy can ask for a pull each time. A rollback, undo or repair (Lenient) ignores that.
		byPullPolicy := s.Pulls && !r.order.Lenient
		active := r.active.Has(s.Name)
		i.needsPull = active && (i.missing || mayBeOutdated || byPullPolicy)
		list = append(list, i)
	}
	return list
}

// missingStockImages returns the images without the release that Compose would pull while the host is
// drained. An image that the host has is left out, because a floating tag would bring another build.
func (r *replacement) missingStockImages(ctx context.Context) (list []releaseImage) {
	skip := map[string]bool{} // by the name of the image
	for _, s := range r.active {
		if s.Image == "" || s.Released() || s.Builds || s.Local {
			skip[s.Image] = true
		}
	}

	for _, s := range r.active {
		action := r.plan.Step(s.Name).Action
		starts := s.Replicas > 0 && (action.Creates() || action == plan.Start)
		if !starts || skip[s.Image] {
			continue
		}

		skip[s.Image] = true
		if _, err := r.image(ctx, s.Image); err != nil {
			list = append(list, releaseImage{name: s.Image, service: s.Name, platform: s.Platform, stock: true, missing: true})
		}
	}
	return list
}

// pull pulls the images of the release that require it, and records them in the state. A failed
// pull is an error only if the host lacks the image, so a host that has all images needs no registry.
func (r *replacement) pull(ctx context.Context) error {
	s := r.state
	own := s.imagesOf(r.order.Release) // the record of this release's images
	if r.order.RollsBack {
		s.forgetBuilds(r.order.Rollout)
	}

	r.builds = map[string]build{}
	for _, i := range r.releaseImages(ctx) {
		i, err := r.fetchTestedBuild(ctx, r.restoreBuild(ctx, i))
		if err != nil {
			return err
		}

		// The download before the drain may have tried the pull. Repeat it only for a missing
		// image.
		pulled, tried := r.download.Pulls[i.name]
		if i.needsPull && (i.missing || !tried) {
			err := r.System.Run(ctx, i.pull())
			pulled = err == nil
			if !pulled && i.missing {
				return i.failure(err)
			}
			i.found, _ = r.image(ctx, i.name) // after an error, no build is recorded
		}

		switch {
		case !i.needsPull || pulled:
			// No pull has failed.
		case r.order.change != nil:
			// The release has files, whose content is secret. That includes the name of the image.
			r.warn("the pull for %s has failed, so the host uses its local image", i.service)
		default:
			r.warn("the pull of %s has failed, so the host uses its local image", i.name)
		}

		if (i.fromRegistry || pulled) && !slices.Contains(own.Pulled, i.name) {
			own.Pulled = append(own.Pulled, i.name)
		}
		if r.hasOwnBuild(i) && i.found.ID != "" {
			r.builds[i.name] = buildOf(i.name, i.found, i.pullable || pulled)
		}
	}

	s.noteLatestImages(own, r.order.RollsBack)
	return nil
}

// noteLatestImages puts the images of a release first in s.Images, which prune shortens from its
// end.
func (s *state) noteLatestImages(latest images, isRollback bool) {
	followsFailedRelease := isRollback && len(s.Images) > 0 && s.Images[0].Release != latest.Release
	others := slices.DeleteFunc(s.Images, func(i images) bool { return i.Release == latest.Release })
	s.Images = slices.Insert(others, 0, latest)

	// The failed release is second. Move it back, so that the next release displaces it, and not
	// the release that an undo needs.
	if followsFailedRelease && len(s.Images) > 2 {
		s.Images[1], s.Images[2] = s.Images[2], s.Images[1]
	}
}

// removeImages tries to remove some images, and returns those that the host may still have.
func (in Installer) removeImages(ctx context.Context, names []string) []string {
	remaining := slices.Clone(names[:0])
	for _, name := range names {
		if _, err := in.System.Output(ctx, docker("image", "rm", "--", name)); err == nil {
			continue
		}

		// The removal also fails for an image that is already gone.
		if _, err := in.image(ctx, name); err == nil || ctx.Err() != nil {
			remaining = append(remaining, name)
		}
	}
	return remaining
}

// prune removes the images that installs have pulled, except the latest. One that Docker refuses to
// remove is in use, and is tried again after the next install.
func (p project) prune(ctx context.Context, s *state) {
	for i := keptReleases; i < len(s.Images); i++ {
		s.Images[i].Pulled = p.removeImages(ctx, s.Images[i].Pulled)
	}
	if len(s.Images) > keptReleases {
		old := slices.DeleteFunc(s.Images[keptReleases:], func(i images) bool { return len(i.Pulled) == 0 })
		s.Images = s.Images[:keptReleases+len(old)]
	}
}
