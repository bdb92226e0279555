package install

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

// unexportable is the content of an image that Docker cannot export.
const unexportable = "unexportable"

// addVolume gives app an anonymous volume at /code. files has what each tag has there, in one file.
// The result counts the temporary containers that are left.
func (h *fakeHost) addVolume(files map[string]string) (left *int) {
	left = new(int)
	h.onCreate = func(c *compose.Container, s compose.Service) {
		if s.Name == "app" {
			c.Mounts = h.volumesOfNewApp(s)
		}
	}
	for tag := range files {
		h.images["shop:"+tag] = imageWithVolume(tag, "/code")
	}
	h.want(h.do(protocol.ForRestart, "v1", "volume"), "[]")
	h.onPull = func(context.Context) error { return nil }

	h.onOutput = func(_ context.Context, c Command) (string, error) {
		switch c.Args[1] {
		case "create":
			*left++
			return c.Args[len(c.Args)-1] + "\n", nil
		case "rm":
			*left--
			return "", nil
		case "cp":
			tag, _, _ := strings.Cut(c.Args[2], ":")
			if tag == unexportable {
				return "", errors.New("no such image")
			}
			return "", writeArchive(tar.NewWriter(c.Stdout), files[tag])
		}
		return "", errNotModelled
	}
	return left
}

func imageWithVolume(id, path string) image {
	built := image{ID: id}
	built.Config.Volumes = map[string]struct{}{path: {}}
	return built
}

// volumesOfNewApp does what Docker and Compose 2 do: Docker cleans the path of a VOLUME, and Compose
// looks for the result among the paths of the image as they are written.
func (h *fakeHost) volumesOfNewApp(s compose.Service) []compose.Attachment {
	ofImage := h.images[s.Image].Config.Volumes
	_, listed := s.Mounts["/code"]
	_, exact := ofImage["/code"]
	switch old := h.find("app"); {
	case (listed || exact) && old != nil && len(old.Mounts) > 0:
		return old.Mounts
	case listed || len(ofImage) > 0:
		return []compose.Attachment{h.newVolume()}
	}
	return nil
}

// newVolume returns an empty anonymous volume at /code.
func (h *fakeHost) newVolume() compose.Attachment {
	return compose.Attachment{Type: "volume", Name: strings.Repeat("a", 64), Source: h.t.TempDir(), Destination: "/code", RW: true}
}

func writeArchive(w *tar.Writer, content string) error {
	time.Sleep(time.Second) // virtual; each build has other times
	err := w.WriteHeader(&tar.Header{Name: "./", Typeflag: tar.TypeDir, ModTime: time.Now()})
	if content == unexportable {
		return errors.New("cp has failed")
	}
	if content != "" {
		err = errors.Join(err, w.WriteHeader(&tar.Header{Name: "./main", Size: int64(len(content)), ModTime: time.Now()}))
		_, writeErr := w.Write([]byte(content))
		err = errors.Join(err, writeErr)
	}
	return errors.Join(err, w.Close())
}

func TestAnonymousVolumeHidesFiles(t *testing.T) {
	t.Parallel()
	const refusal = "the anonymous volume of app at /code hides*, or use -force"
	withoutVolume := func(h *fakeHost) { h.images["shop:v2"] = image{ID: "v2"} }
	for name, tt := range map[string]struct {
		old, next string
		change    func(*fakeHost)
		want      string
	}{
		"changed code":   {old: "a1", next: "a2", want: refusal},
		"added code":     {next: "a2", want: refusal},
		"the same files": {old: "seed", next: "seed", want: "[]"},
		"a database":     {want: "[]"},
		"moved out":      {old: "a1", want: "[]"},
		"VOLUME removed": {old: "a1", next: "a2", change: withoutVolume, want: "[]"},
		"cannot be read": {old: unexportable, next: "a2", want: "[the anonymous volume of app at /code may hide*]"},
		"in the Compose file": {old: "a1", next: "a2", want: refusal, change: func(h *fakeHost) {
			withoutVolume(h)
			h.edit("app:\n", "app:\n    volumes: [/code]\n")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(h *fakeHost) {
				left := h.addVolume(map[string]string{"v1": tt.old, "v2": tt.next})
				if tt.change != nil {
					tt.change(h)
				}
				h.want(h.do(protocol.ForDeploy, "v2", "a"), tt.want)
				h.want(h.find("app").Image == "v1", fmt.Sprint(tt.want == refusal))
				h.want(*left, "0")
			})
		})
	}
}

func TestImagesAreComparedBeforeTheDrain(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.addVolume(map[string]string{"v1": "a1", "v2": "a2", "v3": "a1"})
		compared := func() bool { return strings.Contains(fmt.Sprint(h.outputs), "docker cp") }
		h.want(h.download("v2", "a"), "the anonymous volume*, or use -force")
		h.want(h.download("v3", "b"), "[]")
		h.want(h.do(protocol.ForDeploy, "v3", "b"), "[]")
		h.want(compared(), "false")

		h.carry(protocol.Order{Release: "v2", Purpose: protocol.ForDeploy, Rollout: "c", Force: true}, nil)
		h.want(h.report().Overridden, "hidden-files")
		for _, step := range []protocol.Order{
			{Release: "v3", Purpose: protocol.ForRollback, Rollout: "c"},
			{Release: "v2", Purpose: protocol.ForUndo, Rollout: "d"},
			{Release: "v1"},
		} {
			h.want(h.carry(step, nil), "[*]")
			h.want(h.find("app").Image, step.Release)
			h.want(compared(), "false")
		}
	})
}

// The logs of a build, or the seed of a database, differ in each image.
func TestAcceptedVolumeOnlyWarns(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.addVolume(map[string]string{"v1": "a1", "v2": "a2", "v3": "a3"})
		const refusal = "the anonymous volume*, or use -force"
		h.want(h.do(protocol.ForUndo, "v3", "a"), "[*]")
		h.want(h.do(protocol.ForDeploy, "v1", "b"), refusal)
		h.want(h.download("v1", "c"), refusal)

		h.want(h.carry(protocol.Order{Release: "v2", Purpose: protocol.ForDeploy, Rollout: "d", Force: true}, nil), "[-force*]")
		for _, tag := range []string{"v1", "v3"} {
			h.want(h.download(tag, tag), "[*]")
			h.want(h.do(protocol.ForDeploy, tag, tag), "[the anonymous volume of app at /code hides*]")
		}
	})
}

func TestRemedyForHiddenFilesSparesData(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.addVolume(map[string]string{"v1": "seed 1", "v2": "seed 2"})
		h.want(h.download("v2", "a"), "*if it holds data, keep that VOLUME*")
	})
}
