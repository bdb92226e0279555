package install

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/plan"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

// A new container inherits the anonymous volumes of the old one, and Docker fills a volume only
// once. So code below a VOLUME stays that of the first image. This file compares the two images
// there. It does not read the volume, in which the application may have changed any file. Renewing
// the volume would be no fix, because it may also have data.

// hidingVolume is an anonymous volume below which the new image has other files than the old one.
type hidingVolume struct {
	Service string `json:"service"`
	Target  string `json:"target"`
	Unknown bool   `json:"unknown,omitempty"` // the images could not be compared
}

// checkAnonymousVolumes returns a RefusedError if a new container would lack the data of a volume, or
// if a volume would hide files of a deploy. It needs the plan and the new images. Without anonymous
// volumes, it runs no command.
func (r *replacement) checkAnonymousVolumes(ctx context.Context) error {
	r.objectToDroppedVolumes(ctx) // an install that cannot refuse still names the volume
	if r.order.Deploys() {
		r.objectToHidingVolumes(ctx)
	}
	return r.order.refusal(r.order.findings)
}

// objectToHidingVolumes objects to each volume that would hide files of the new image.
func (r *replacement) objectToHidingVolumes(ctx context.Context) {
	if r.download.Hiding == nil {
		r.download.Hiding = r.findHidingVolumes(ctx)
	}

	// Without its VOLUME, the next container would start without the data.
	const remedy = "if it has only code, remove that VOLUME; " +
		"if it holds data, keep that VOLUME and leave it empty in the image"
	for _, v := range r.download.Hiding {
		volume := "the anonymous volume of " + v.Service + " at " + v.Target
		if v.Unknown {
			r.warn("%s may hide files of the new image; Docker cannot show them", volume)
			continue
		}

		// Files such as logs differ in each build, so -force is needed only once for a volume.
		isNew := !slices.Contains(r.state.AcceptedHiding, v)
		if isNew && r.order.Forced {
			r.state.AcceptedHiding = append(r.state.AcceptedHiding, v)
		}
		problem := volume + " hides files that the new image changes, so the old files stay in use"
		r.order.findings.Object(force.HiddenFiles, isNew, problem, remedy)
	}
}

// findHidingVolumes compares the images of the containers to replace. The result is nil only if none
// of these has an anonymous volume.
func (r *replacement) findHidingVolumes(ctx context.Context) (list []hidingVolume) {
	replaced := r.plan.Containers(plan.Replace)
	for _, s := range r.active.Named(replaced.Services()...) {
		old := replaced.Of(s.Name)[0] // replicas have the same image and mounts
		volumes := where(old.Mounts, compose.Attachment.Anonymous)
		if len(volumes) == 0 {
			continue
		}
		if list == nil {
			list = []hidingVolume{}
		}

		next, err := r.image(ctx, s.ImageOf(r.order.Release))
		if err != nil || next.ID == old.Image {
			continue // Compose has yet to build the image, or it stays the same
		}
		for _, m := range volumes {
			if !r.inherits(ctx, old, next, m.Target()) {
				continue
			}
			if differs, err := r.differBelow(ctx, m.Target(), old.Image, next.ID); differs || err != nil {
				list = append(list, hidingVolume{Service: s.Name, Target: m.Target(), Unknown: err != nil})
			}
		}
	}
	return list
}

// inherits reports whether the replacement of a container keeps the anonymous volume at a clean path.
func (r *replacement) inherits(ctx context.Context, old compose.Container, next image, target string) bool {
	if m, declared := r.active.Named(old.Service())[0].Mounts[target]; declared {
		return m.Source == "" && !r.compose.Misspells(old.Service(), target)
	}
	if !r.compose.InheritsByOldImage() {
		_, found := next.Config.Volumes[target] // Compose 2 does not clean "VOLUME /data/"
		return found
	}

	// Compose 1 cleans the path, except for two slashes at its beginning.
	before, _ := r.image(ctx, old.Image) // after an error, no volume counts as kept
	for volume := range before.ContainerConfig.Volumes {
		if path.Clean(volume) == target && !strings.HasPrefix(volume, "//") {
			return true
		}
	}
	return false
}

// hasVolume reports whether the image has a VOLUME at a clean path.
func (i image) hasVolume(target string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(i.Config.Volumes)), func(volume string) bool {
		return filepath.Clean(volume) == target
	})
}

// differBelow reports whether the next image has files below a folder, and the old image has others.
func (in Installer) differBelow(ctx context.Context, dir, oldID, nextID string) (bool, error) {
	next, err := in.filesBelow(ctx, dir, nextID)
	if err != nil || len(next) == 0 { // the usual case of a folder for data
		return false, err
	}
	old, err := in.filesBelow(ctx, dir, oldID)
	return !maps.Equal(old, next), err
}

// imageFile is a file or a symbolic link of an image.
type imageFile struct {
	mode   int64
	link   string // the target of a symbolic link
	size   int64
	digest [sha256.Size]byte
}

// filesBelow returns the files that an image puts into a new volume. It reads them from a
// container that never starts.
func (in Installer) filesBelow(ctx context.Context, dir, imageID string) (map[string]imageFile, error) {
	// These two commands outlast ctx, or an aborted deploy would leave the container behind.
	complete := func(args ...string) (string, error) {
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		return in.System.Output(limited, docker(args...))
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	id, err := complete("create", "--network=none", "--entrypoint=/none", "--volume="+dir, "--", imageID)
	if err != nil {
		return nil, err
	}
	id = strings.TrimSpace(id)
	defer func() { _, _ = complete("rm", "--volumes", id) }()

	// The files can be larger than the memory of the host.
	archive, writer := io.Pipe()
	defer archive.Close()
	export := docker("cp", id+":"+dir+"/.", "-")
	export.Stdout = writer
	go func() {
		_, err := in.System.Output(ctx, export)
		_ = writer.CloseWithError(err)
	}()
	return digestFiles(archive)
}

// digestFiles reads a tar archive to its end, and returns its files by their clean paths. It ignores
// folders, owners and times, which builds of the same files need not share.
func digestFiles(archive io.Reader) (map[string]imageFile, error) {
	digests := map[string]imageFile{}
	files := tar.NewReader(archive)
	for {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, archive) // the error of the command comes last
			return digests, err
		}
		if err != nil {
			return nil, err
		}
		if header.Typeflag == tar.TypeDir {
			continue
		}

		name := path.Clean(header.Name)
		if header.Typeflag == tar.TypeLink { // a further name of an earlier file
			digests[name] = digests[path.Clean(header.Linkname)]
			continue
		}

		content := sha256.New()
		if _, err := io.CopyN(content, files, header.Size); err != nil {
			return nil, err
		}
		digests[name] = imageFile{
			mode:   header.Mode,
			link:   header.Linkname,
			size:   header.Size,
			digest: [sha256.Size]byte(content.Sum(nil)),
		}
	}
}
