package containers

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"sync"

	"github.com/gossip/gossip/agent/internal/containers/desired"
	"github.com/gossip/gossip/agent/internal/system/docker"
	"github.com/gossip/gossip/agent/internal/system/proctree"
)

// inspector reads single containers with their processes and images. It is safe for concurrent use.
type inspector struct {
	docker *docker.Pool

	mu     sync.Mutex
	images map[string]map[string]string // labels by the ID of the image, which never change
}

func newInspector(dial docker.Dial) *inspector {
	return &inspector{docker: docker.NewPool(dial), images: map[string]map[string]string{}}
}

// inspect returns a container. before is the result of its last inspection, or has only its ID.
func (in *inspector) inspect(ctx context.Context, before desired.Container) (*desired.Container, error) {
	c, err := in.docker.Get[desired.Container](ctx, "/containers/"+url.PathEscape(before.ID)+"/json")
	if err != nil {
		return nil, err
	}
	if c.Process, err = processOf(&c, &before); err != nil {
		return nil, err
	}

	c.ImageLabels, err = in.imageLabels(ctx, &c)
	c.ImageGone = errors.Is(err, docker.ErrNotFound)
	if err != nil && !c.ImageGone {
		return nil, err
	}

	// After its own restart with live-restore, Docker reports each HEALTHCHECK as starting again.
	if c.Process == before.Process && c.State.Health.Status == "starting" && before.State.Health.Status != "" {
		c.State.Health = before.State.Health
	}
	return &c, nil
}

// processOf returns the identity of a container's process, or "" if that has ended. Docker may name the
// PID after the exit, when another process can have it. So one run of a container keeps its first identity.
func processOf(c, before *desired.Container) (identity string, err error) {
	if c.State.Pid == before.State.Pid && c.State.StartedAt.Equal(before.State.StartedAt) {
		identity = before.Process
		err = proctree.Confirm(identity)
	} else {
		identity, err = proctree.Identify(c.State.Pid)
	}
	if errors.Is(err, proctree.ErrEnded) {
		return "", nil
	}
	return identity, err
}

// imageLabels returns the labels of a container's image, or docker.ErrNotFound.
func (in *inspector) imageLabels(ctx context.Context, c *desired.Container) (map[string]string, error) {
	in.mu.Lock()
	labels, known := in.images[c.Image]
	in.mu.Unlock()
	if known {
		return labels, nil
	}

	found, err := in.docker.Get[image](ctx, "/images/"+url.PathEscape(c.Image)+"/json")
	if errors.Is(err, docker.ErrNotFound) {
		found, err = in.rebuiltImage(ctx, c)
	}
	if err != nil {
		return nil, err
	}

	in.mu.Lock()
	defer in.mu.Unlock()
	in.images[c.Image] = found.Config.Labels
	return found.Config.Labels, nil
}

// image is Docker's description of an image.
type image struct {
	Descriptor desired.Descriptor
	Config     struct{ Labels map[string]string }
}

// rebuiltImage returns the image that has taken the name of a container's image, if its content is the same.
// With containerd's image store, the ID also covers a record of the build. So an unchanged build gets a new
// ID, and Docker drops the old one, although Compose keeps the container.
func (in *inspector) rebuiltImage(ctx context.Context, c *desired.Container) (image, error) {
	manifest := c.ImageManifestDescriptor
	if manifest.Digest == "" {
		return image{}, docker.ErrNotFound
	}

	// With a platform, Docker describes the manifest for that, and not the whole build.
	query := url.Values{"platform": {string(manifest.Platform)}}
	found, err := in.docker.Get[image](ctx, "/images/"+url.PathEscape(c.Config.Image)+"/json?"+query.Encode())
	if err == nil && found.Descriptor.Digest != manifest.Digest {
		return image{}, docker.ErrNotFound
	}
	return found, err
}

// keepImages forgets the labels of all other images.
func (in *inspector) keepImages(used map[string]bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	maps.DeleteFunc(in.images, func(id string, _ map[string]string) bool { return !used[id] })
}
