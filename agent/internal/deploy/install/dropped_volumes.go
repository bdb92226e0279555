package install

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"sync"
	"syscall"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/plan"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

// A new container inherits an anonymous volume only if Compose finds that path in its image or its
// service: see inherits. Otherwise it starts without the files, and so does the container of a rollback:
// only the old container knew the volume. This file finds such volumes, and whether they have data.

// errOwnFile ends the search of a volume.
var errOwnFile = errors.New("the volume has a file that the image lacks")

// objectToDroppedVolumes objects to each anonymous volume with data that a new container would lack.
// The install repeats the search of the download, because the service has kept running since.
func (r *replacement) objectToDroppedVolumes(ctx context.Context) {
	for _, old := range r.plan.Containers(plan.Replace) {
		for _, m := range r.droppedVolumes(ctx, old) {
			content := "which has data"
			switch err := r.searchVolume(ctx, old, m); {
			case err == nil:
				continue
			case !errors.Is(err, errOwnFile):
				content = "which may have data"
			}

			const isNew = true
			problem := "a new container of " + old.Service() + " would lack the anonymous volume at " +
				m.Target() + ", " + content + " (" + m.Name + ")"
			remedy := "give the service `volumes: [" + m.Target() + "]` in the Compose file"
			r.order.findings.Object(force.MovedVolume, isNew, problem, remedy)
		}
	}
}

// droppedVolumes returns the anonymous volumes that the replacement of a container does not inherit.
// It omits the paths that get another source, about which the plan decides.
func (r *replacement) droppedVolumes(ctx context.Context, old compose.Container) []compose.Attachment {
	s := r.active.Named(old.Service())[0]
	volumes := where(old.Mounts, func(m compose.Attachment) bool { return m.Anonymous() && s.Mounts[m.Target()].Source == "" })
	if len(volumes) == 0 {
		return nil
	}

	next, err := r.image(ctx, cmp.Or(s.ImageOf(r.order.Release), old.Config.Image)) // Compose names a build
	if err != nil {
		return nil // Compose has yet to build the image
	}
	return where(volumes, func(m compose.Attachment) bool { return !r.inherits(ctx, old, next, m.Target()) })
}

// searchVolume returns errOwnFile at the first file of a volume that the image of the container has
// not put there. It reads the host's folder, because "docker cp" would also copy each mount below the
// path, and lock the container meanwhile.
func (in Installer) searchVolume(ctx context.Context, c compose.Container, volume compose.Attachment) error {
	root, err := os.OpenRoot(volume.Source) // no link of the container leads out of it
	if err != nil {
		return err
	}
	defer root.Close()

	// An empty volume needs no temporary container.
	filesOfImage := sync.OnceValues(func() (map[string]imageFile, error) {
		return in.filesBelow(ctx, volume.Target(), c.Image)
	})
	return fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}

		// Docker creates an empty file as the mount point of a file. Sockets and pipes have no content.
		inContainer := path.Join(volume.Target(), name)
		isMountPoint := slices.ContainsFunc(c.Mounts, func(m compose.Attachment) bool { return m.Target() == inContainer })
		hasContent := entry.Type().IsRegular() || entry.Type() == fs.ModeSymlink
		if isMountPoint || !hasContent {
			return ctx.Err()
		}

		files, err := filesOfImage()
		if err != nil {
			return err
		}
		original, inImage := files[name]
		if !inImage {
			return errOwnFile
		}
		return compareFile(root, name, original)
	})
}

// compareFile returns errOwnFile if a file no longer has the content from the image, as a database that
// began as a seed. Permissions do not count, because many containers set them at their start.
func compareFile(root *os.Root, name string, original imageFile) error {
	if original.link != "" {
		if target, _ := root.Readlink(name); target != original.link {
			return errOwnFile
		}
		return nil
	}

	// The container still runs, and may have replaced the file by a pipe.
	file, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() || info.Size() != original.size {
		return errOwnFile
	}

	content := sha256.New()
	if _, err := io.CopyN(content, file, original.size); err != nil {
		return err
	}
	if [sha256.Size]byte(content.Sum(nil)) != original.digest {
		return errOwnFile
	}
	return nil
}
