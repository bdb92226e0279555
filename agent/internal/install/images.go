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

// pull needs no registry for images that the host has. It also notes those that a migration has pulled
// before the deploy, which may be of an inactive profile.
func (r *replacement) pull(ctx context.Context) error {
	own, s := images{Release: r.order.Release}, r.state
	same := func(i images) bool { return i.Release == own.Release }
	if at := slices.IndexFunc(s.Images, same); at >= 0 {
		own = s.Images[at]
	}
	var seen []string
	for _, service := range slices.Concat(r.all, r.inFiles).released() {
		name, active := service.image(own.Release), len(r.all.named(service.Name)) > 0
		if slices.Contains(seen, name) {
			continue
		}
		seen = append(seen, name)
		found, missing := r.image(ctx, name)
		pulled := found.inRegistry()
		// After a failed deploy or migration, a tag is often pushed again. The other hosts would get that image.
		retried := r.order.Purpose == ForDeploy && own.Release != s.Release && (pulled || slices.Contains(own.Pulled, name))
		if active && (missing != nil || retried || service.Pulls && !r.order.lenient()) {
			switch err := r.System.Run(ctx, docker("pull", "--quiet", "--", name)); {
			case err == nil:
				pulled = true
			case missing != nil:
				return because("the image of "+service.Name+" cannot be pulled", err)
			case r.order.change != nil:
				r.warn("the pull for %s has failed, so the image on the host applies", service.Name)
			default:
				r.warn("the pull of %s has failed, so the image on the host applies", name)
			}
		}
		if pulled && !slices.Contains(own.Pulled, name) {
			own.Pulled = append(own.Pulled, name)
		}
	}
	s.Images = slices.Insert(slices.DeleteFunc(s.Images, same), 0, own)
	return nil
}

// prune removes the images that installs have pulled, except the latest. One that Docker refuses to
// remove is in use, and is tried again after the next install.
func (p project) prune(ctx context.Context, s *state) {
	for i := keptReleases; i < len(s.Images); i++ {
		s.Images[i].Pulled = slices.DeleteFunc(s.Images[i].Pulled, func(image string) bool {
			_, _ = p.System.Output(ctx, docker("image", "rm", "--", image))
			_, err := p.image(ctx, image)
			return err != nil && ctx.Err() == nil
		})
	}
	if len(s.Images) > keptReleases {
		old := slices.DeleteFunc(s.Images[keptReleases:], func(i images) bool { return len(i.Pulled) == 0 })
		s.Images = s.Images[:keptReleases+len(old)]
	}
}
