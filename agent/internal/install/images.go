package install

import (
	"context"
	"slices"
	"strings"
)

// keptReleases is the number of releases whose images stay, so that an undo needs no registry.
const keptReleases = 3

// images are those of a release that have come from a registry. Others belong to the user.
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

// releaseImage is an image whose name has the release.
type releaseImage struct {
	name, service string
	missing       bool
	pulled        bool // the host has it from a registry
	due           bool // the order requires a pull
}

func (i releaseImage) pull() Command {
	c := docker("pull", "--quiet", "--", i.name)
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

// namesRegistry is false for a name that could be that of a local build. A pull would ask Docker Hub for it.
func namesRegistry(image string) bool {
	host, _, hasPath := strings.Cut(image, "/")
	return hasPath && (host == "localhost" || strings.ContainsAny(host, ".:"))
}

func (r *replacement) newTag() bool { return r.order.Deploys() && r.order.Release != r.state.Release }

// knownImages returns the images of the recent releases.
func (r *replacement) knownImages() (names []string) {
	for _, known := range r.state.Images {
		names = append(names, known.Pulled...)
		for _, s := range r.all.Released() {
			names = append(names, s.ImageOf(known.Release))
		}
	}
	return names
}

// releaseImages includes those of inactive profiles, which a migration may have pulled before the deploy.
func (r *replacement) releaseImages(ctx context.Context) (list []releaseImage) {
	noted := slices.Concat(r.state.imagesOf(r.order.Release).Pulled, r.download.Added)
	for _, s := range slices.Concat(r.all, r.inFiles).Released() {
		i := releaseImage{name: s.ImageOf(r.order.Release), service: s.Name}
		if slices.ContainsFunc(list, func(seen releaseImage) bool { return seen.name == i.name }) {
			continue
		}
		found, err := r.image(ctx, i.name)
		i.missing, i.pulled = err != nil, err == nil && (found.inRegistry() || slices.Contains(noted, i.name))
		// After a failed deploy or migration, a tag is often pushed again. The other hosts would get that image.
		retried := r.newTag() && (i.pulled || namesRegistry(i.name) && !s.Local)
		i.due = len(r.all.Named(s.Name)) > 0 && (i.missing || retried || s.Pulls && !r.order.Lenient)
		list = append(list, i)
	}
	return list
}

// pull needs no registry for images that the host has.
func (r *replacement) pull(ctx context.Context) error {
	s := r.state
	own := s.imagesOf(r.order.Release)
	for _, i := range r.releaseImages(ctx) {
		fresh, tried := r.download.Pulls[i.name]
		if i.due && (i.missing || !tried) {
			err := r.System.Run(ctx, i.pull())
			fresh = err == nil
			if !fresh && i.missing {
				return i.failure(err)
			}
		}
		switch {
		case !i.due || fresh:
		case r.order.change != nil:
			r.warn("the pull for %s has failed, so the image on the host applies", i.service)
		default:
			r.warn("the pull of %s has failed, so the image on the host applies", i.name)
		}
		if (i.pulled || fresh) && !slices.Contains(own.Pulled, i.name) {
			own.Pulled = append(own.Pulled, i.name)
		}
	}
	failed := r.order.RollsBack && len(s.Images) > 0 && s.Images[0].Release != own.Release
	s.Images = slices.Insert(slices.DeleteFunc(s.Images, func(i images) bool {
		return i.Release == own.Release
	}), 0, own)
	if failed && len(s.Images) > 2 { // the next release displaces the failed one, not the one for an undo
		s.Images[1], s.Images[2] = s.Images[2], s.Images[1]
	}
	return nil
}

// removeImages returns those that the host still has.
func (in Installer) removeImages(ctx context.Context, names []string) []string {
	return where(names, func(name string) bool {
		if _, err := in.System.Output(ctx, docker("image", "rm", "--", name)); err == nil {
			return false
		}
		_, err := in.image(ctx, name)
		return err == nil || ctx.Err() != nil
	})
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
