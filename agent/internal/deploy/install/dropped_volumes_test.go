package install

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

const dropsData = "a new container of app would lack the anonymous volume at /code*, or use -force"

// withDroppedVolume runs a test on a host whose app has an anonymous volume. The image v1 has filled it
// with the file main, and v2 lacks the VOLUME. volume is its folder on the host.
func withDroppedVolume(t *testing.T, test func(h *fakeHost, volume string)) {
	withShop(t, func(h *fakeHost) {
		left := h.addVolume(map[string]string{"v1": "seed"})
		h.images["shop:v2"] = image{ID: "v2"}
		volume := h.find("app").Mounts[0].Source
		h.write(filepath.Join(volume, "main"), "seed")
		test(h, volume)
		h.want(*left, "0")
	})
}

func (h *fakeHost) upload(volume string) {
	must(h.t, os.MkdirAll(filepath.Join(volume, "uploads"), 0o755))
	h.write(filepath.Join(volume, "uploads", "photo"), "data")
}

func TestDeployDropsAnonymousVolume(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		change  func(h *fakeHost, volume string)
		refused bool
	}{
		"an upload": {(*fakeHost).upload, true},
		"a changed seed": {func(h *fakeHost, volume string) {
			h.write(filepath.Join(volume, "main"), "SEED")
		}, true},
		"a new link": {func(h *fakeHost, volume string) {
			must(h.t, os.Symlink("/etc", filepath.Join(volume, "link")))
		}, true},
		"only the second replica": {func(h *fakeHost, _ string) {
			second := *h.find("app")
			second.ID = "second"
			second.Name = "app-2"
			second.Mounts = []compose.Attachment{h.newVolume()}
			h.all = append(h.all, second)
			h.upload(second.Mounts[0].Source)
		}, true},
		"the same image, without the line in the Compose file": {func(h *fakeHost, volume string) {
			h.images["shop:v2"] = image{ID: "v1"}
			h.upload(volume)
		}, true},
		"the old image is gone": {func(h *fakeHost, _ string) { h.find("app").Image = unexportable }, true},
		"cannot be read":        {func(h *fakeHost, volume string) { must(h.t, os.RemoveAll(volume)) }, true},

		"untouched": {func(*fakeHost, string) {}, false},
		"other permissions": {func(h *fakeHost, volume string) {
			must(h.t, os.Chmod(filepath.Join(volume, "main"), 0o600))
		}, false},
		"only empty folders": {func(h *fakeHost, volume string) {
			must(h.t, os.Remove(filepath.Join(volume, "main")))
			must(h.t, os.Mkdir(filepath.Join(volume, "uploads"), 0o755))
		}, false},
		"the mount point of a file": {func(h *fakeHost, volume string) {
			h.write(filepath.Join(volume, "app.conf"), "")
			app := h.find("app")
			app.Mounts = append(app.Mounts, compose.Attachment{Type: "bind", Source: h.Compose, Destination: "/code/app.conf"})
		}, false},
		"the image keeps its VOLUME": {func(h *fakeHost, volume string) {
			h.images["shop:v2"] = h.images["shop:v1"]
			h.upload(volume)
		}, false},
		"the Compose file keeps it": {func(h *fakeHost, volume string) {
			h.edit("app:\n", "app:\n    volumes: [/code]\n")
			h.upload(volume)
		}, false},
		"the Compose file adopts it by its name": {func(h *fakeHost, volume string) {
			h.edit("app:\n", "app:\n    volumes: [\""+h.find("app").Mounts[0].Name+":/code\"]\n")
			h.upload(volume)
		}, false},
		"a named volume": {func(h *fakeHost, volume string) {
			h.find("app").Mounts[0].Name = "web_code"
			h.upload(volume)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			withDroppedVolume(t, func(h *fakeHost, volume string) {
				tt.change(h, volume)
				before := h.find("app").ID
				if tt.refused {
					h.want(h.download("v2", "a"), dropsData)
					h.want(h.do(protocol.ForDeploy, "v2", "a"), dropsData)
				} else {
					h.want(h.download("v2", "a"), "[*]")
					h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
				}
				h.want(h.find("app").ID == before, fmt.Sprint(tt.refused))
			})
		})
	}
}

// The host serves until its turn, so the volume can get its first file after the download.
func TestUploadAfterTheDownload(t *testing.T) {
	t.Parallel()
	withDroppedVolume(t, func(h *fakeHost, volume string) {
		h.want(h.download("v2", "a"), "[*]")
		h.upload(volume)
		h.want(h.do(protocol.ForDeploy, "v2", "a"), dropsData)
	})
}

func TestWhichInstallsMayDropAVolume(t *testing.T) {
	t.Parallel()
	const warning = "[*would lack the anonymous volume at /code, which has data (aaaa*]"
	for name, tt := range map[string]struct {
		order protocol.Order
		want  string
	}{
		"restart":  {protocol.Order{Purpose: protocol.ForRestart, Rollout: "a"}, dropsData},
		"undo":     {protocol.Order{Purpose: protocol.ForUndo, Rollout: "a"}, warning},
		"rollback": {protocol.Order{Purpose: protocol.ForRollback, Rollout: "a"}, warning},
		"repair":   {protocol.Order{Purpose: protocol.ForRepair, Rollout: "a"}, warning},
		"catch-up": {protocol.Order{}, warning},
	} {
		t.Run(name, func(t *testing.T) {
			withDroppedVolume(t, func(h *fakeHost, volume string) {
				h.upload(volume)
				tt.order.Release = "v2"
				h.want(h.carry(tt.order, nil), tt.want)
				h.want(h.find("app").Image == "v1", fmt.Sprint(tt.want == dropsData))
			})
		})
	}
}

func TestVolumeWithLogsNeedsForceOnce(t *testing.T) {
	t.Parallel()
	withDroppedVolume(t, func(h *fakeHost, volume string) {
		h.write(filepath.Join(volume, "access.log"), "GET /")
		h.want(h.do(protocol.ForDeploy, "v2", "a"), dropsData)

		name := h.find("app").Mounts[0].Name
		h.onCreate = nil
		forced := protocol.Order{Release: "v2", Purpose: protocol.ForDeploy, Rollout: "b", Force: true}
		h.want(h.carry(forced, nil), "[-force has accepted that*"+name+"*]")
		h.want(h.report().Overridden, "moved-volume")

		h.images["shop:v3"] = image{ID: "v3"}
		h.want(h.do(protocol.ForDeploy, "v3", "c"), "[]")
	})
}

func TestUncleanVolumeIsNotInherited(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/code/", "//code", "/./code", "/srv/../code"} {
		withDroppedVolume(t, func(h *fakeHost, volume string) {
			h.upload(volume)
			h.images["shop:v1"] = imageWithVolume("v1", path)
			h.images["shop:v2"] = imageWithVolume("v2", path)
			const refusal = "*at /code, which has data*`volumes: [/code]`*, or use -force"
			h.want(h.do(protocol.ForDeploy, "v2", "a"), refusal)
			h.want(h.do(protocol.ForRestart, "v1", "b"), refusal)
			h.want(h.find("app").Mounts[0].Source, volume)

			h.edit("app:\n", "app:\n    volumes: [/code]\n")
			h.want(h.do(protocol.ForDeploy, "v2", "c"), "[*]")
			h.want(h.find("app").Image, "v2")
			h.want(h.find("app").Mounts[0].Source, volume)
		})
	}
}

// Compose 1 reads the old image, and there a field that only Docker's classic builder fills.
func TestWhichVolumesCompose1Keeps(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ classic, listed, want string }{
		"the classic builder": {classic: "/code", want: "[*]"},
		"a final slash":       {classic: "/code/", want: "[*]"},
		"two first slashes":   {classic: "//code", want: dropsData},
		"BuildKit":            {want: dropsData},
		"listed":              {listed: "/code", want: "[*]"},
		"listed with a slash": {listed: "{type: volume, target: /code/}", want: dropsData},
	} {
		t.Run(name, func(t *testing.T) {
			withDroppedVolume(t, func(h *fakeHost, volume string) {
				h.upload(volume)
				h.edit("name: web\n", "") // only Compose 2 prints a name
				h.edit("app:\n", "app:\n    volumes: ["+tt.listed+"]\n")
				h.Project = "web"
				h.answers = map[string]string{
					"docker compose version":     "1.29.2",
					"docker image inspect -- v1": `[{"ContainerConfig": {"Volumes": {"` + tt.classic + `": {}}}}]`,
				}
				if tt.want == dropsData {
					h.images["shop:v2"] = imageWithVolume("v2", "/code")
				}
				h.want(h.download("v2", "b"), tt.want)
			})
		})
	}
}
