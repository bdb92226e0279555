package main

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// The user and the data directory are those of examples/containers/Containerfile, so that the image
// can open the volumes of containers that were built from that file.
const (
	imageUser    = 65532 // also the group
	imageDataDir = "/var/lib/gossip"
)

// imagePlatforms get a container image. Each has its own file, because the classic image store of
// Docker cannot load several platforms under one tag.
var imagePlatforms = []platform{{"linux", "amd64"}, {"linux", "arm64"}}

// image writes the container image of a platform, in the format of "docker load".
//
// The image has no base image. So a release needs neither Docker nor a download for it, and it has
// no system packages to patch.
func (r *release) image(p platform) error {
	tag, err := name.NewTag("gossip:" + r.version)
	if err != nil {
		return err
	}

	files, err := r.imageFiles(p)
	if err != nil {
		return err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files)), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithCompressedCaching)
	if err != nil {
		return err
	}

	created := v1.Time{Time: r.time}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS:           p.system,
		Architecture: p.arch,
		Created:      created,
		RootFS:       v1.RootFS{Type: "layers"},
		Config:       r.imageConfig(),
	})
	if err != nil {
		return err
	}
	image, err = mutate.Append(image, mutate.Addendum{Layer: layer, History: v1.History{Created: created, CreatedBy: "make release"}})
	if err != nil {
		return err
	}

	path := filepath.Join(r.out, fmt.Sprintf("gossip_%s_image_%s.tar", r.version, p.arch))
	return create(path, func(w io.Writer) error { return tarball.Write(tag, image, w) })
}

// imageConfig returns the settings with which a container starts.
func (r *release) imageConfig() v1.Config {
	return v1.Config{
		Entrypoint: []string{"gossip"},
		Cmd:        []string{"agent"},
		User:       fmt.Sprintf("%d:%d", imageUser, imageUser),
		// The image has no /bin. Users copy a shell and its tools there for event handlers.
		Env:          []string{"PATH=/usr/bin:/bin", "STATE_DIRECTORY=" + imageDataDir},
		WorkingDir:   imageDataDir,
		Volumes:      map[string]struct{}{imageDataDir: {}},
		ExposedPorts: map[string]struct{}{"7946/tcp": {}, "7946/udp": {}},
		Healthcheck: &v1.HealthConfig{
			Test:     []string{"CMD", "gossip", "info"},
			Interval: 10 * time.Second,
			Timeout:  5 * time.Second,
		},
		Labels: map[string]string{
			"org.opencontainers.image.source":   repositoryURL,
			"org.opencontainers.image.version":  r.version,
			"org.opencontainers.image.revision": r.commit,
		},
	}
}

// imageFiles returns the file system of the image as a tar file.
func (r *release) imageFiles(p platform) ([]byte, error) {
	contents := []struct {
		path   string
		source string // empty for a directory
		mode   int64
		owner  int
	}{
		{path: "/tmp/", mode: 0o1777}, // "gossip-lbsync check" writes there
		{path: "/usr/", mode: 0o755},
		{path: "/usr/bin/", mode: 0o755},
		{path: "/usr/bin/gossip", mode: 0o755, source: r.program(p, "gossip")},
		{path: "/usr/bin/gossip-lbsync", mode: 0o755, source: r.program(p, "gossip-lbsync")},
		{path: "/usr/share/", mode: 0o755},
		{path: "/usr/share/doc/", mode: 0o755},
		{path: manualDir, mode: 0o755},
		{path: manualDir + "LICENSE", mode: 0o644, source: filepath.Join(root, "LICENSE")},
		{path: manualDir + thirdParty, mode: 0o644, source: r.text(thirdParty)},
		{path: "/var/", mode: 0o755},
		{path: "/var/lib/", mode: 0o755},
		// Other users need access too: "docker exec -u" starts in this directory.
		{path: imageDataDir + "/", mode: 0o755, owner: imageUser},
		{path: "/var/lib/gossip-lbsync/", mode: 0o755, owner: imageUser}, // the default state_dir
	}

	var files bytes.Buffer
	archive := tar.NewWriter(&files)
	for _, c := range contents {
		header := &tar.Header{
			Typeflag: tar.TypeDir,
			Name:     c.path[1:],
			Mode:     c.mode,
			Uid:      c.owner,
			Gid:      c.owner,
			ModTime:  r.time,
			Format:   tar.FormatUSTAR,
		}
		var data []byte
		if c.source != "" {
			var err error
			if data, err = os.ReadFile(c.source); err != nil {
				return nil, err
			}
			header.Typeflag = tar.TypeReg
			header.Size = int64(len(data))
		}

		if err := archive.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := archive.Write(data); err != nil {
			return nil, err
		}
	}
	if err := archive.Close(); err != nil {
		return nil, err
	}
	return files.Bytes(), nil
}
