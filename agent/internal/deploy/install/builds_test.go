package install

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

// withBuilds runs a test on a host that runs the build "first" of v1. Builds stay on the host without
// their tag, until the test deletes them from stored.
func withBuilds(t *testing.T, test func(h *fakeHost, stored map[string]image)) {
	withShop(t, func(h *fakeHost) {
		stored := map[string]image{"first": {ID: "first", RepoDigests: []string{"other@digest", "shop@digest"}}}
		h.onOutput = func(_ context.Context, c Command) (string, error) {
			if c.Args[1] != "tag" {
				return "", errNotModelled
			}
			found, ok := stored[c.Args[3]]
			if !ok {
				return "", errors.New("no such image")
			}
			h.images[c.Args[4]] = found
			return "", nil
		}
		h.images["shop:v1"] = stored["first"]
		h.want(h.do(protocol.ForRestart, "v1", "restart"), "[]")
		test(h, stored)
	})
}

// forgetInState removes a list from the details, as an install by 0.10.0 does.
func (h *fakeHost) forgetInState(field string) {
	text := h.read(h.path(detailsFile))
	h.write(h.path(detailsFile), regexp.MustCompile(`,"`+field+`":\[[^\]]*\]`).ReplaceAllString(text, ""))
}

func TestReturnStartsTheRecordedBuild(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		order protocol.Order
		want  string
	}{
		"rollback":               {protocol.Order{Purpose: protocol.ForRollback, Rollout: "a"}, "first"},
		"undo":                   {protocol.Order{Purpose: protocol.ForUndo, Rollout: "b"}, "first"},
		"repair":                 {protocol.Order{Purpose: protocol.ForRepair, Rollout: "b"}, "first"},
		"catch-up after an undo": {protocol.Order{AfterUndo: true}, "first"},
		"restart":                {protocol.Order{Purpose: protocol.ForRestart, Rollout: "b"}, "second"},
	} {
		t.Run(name, func(t *testing.T) {
			withBuilds(t, func(h *fakeHost, _ map[string]image) {
				h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
				h.images["shop:v1"] = image{ID: "second"}
				tt.order.Release = "v1"
				h.want(h.carry(tt.order, nil), "[*]")
				h.want(h.find("app").Image, tt.want)
				h.want(h.pulls, "[]")
			})
		})
	}
}

func TestBuildsOfOneTag(t *testing.T) {
	t.Parallel()
	withBuilds(t, func(h *fakeHost, stored map[string]image) {
		for i := range 2 * keptBuilds { // failed deploys displace no build
			h.want(h.do(protocol.ForDeploy, fmt.Sprint("bad", i), fmt.Sprint(i)), "[]")
			h.want(h.do(protocol.ForRollback, "v1", fmt.Sprint(i)), "[]")
		}

		stored["second"] = image{ID: "second"}
		h.images["shop:v1"] = stored["second"]
		h.want(h.do(protocol.ForRestart, "v1", "a"), "[]")
		h.want(h.do(protocol.ForRollback, "v1", "a"), "[the tag of the image of app had moved*]")
		h.want(h.find("app").Image, "first")

		keyed := addKey(h)
		h.images["shop:v1"] = stored["second"]
		h.want(keyed.send(protocol.ForDeploy, keyed.seal("new"), "b"), "[]")
		h.want(h.find("app").Image, "second")
		h.want(h.do(protocol.ForUndo, "v1", "c"), "[*]")
		h.want(h.find("app").Image, "first")
	})
}

func TestUndoWithoutTheRecordedBuild(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		change                 func(*fakeHost, map[string]image)
		build, pulls, warnings string
	}{
		"pruned with its tag": {func(h *fakeHost, stored map[string]image) {
			stored["shop@digest"] = stored["first"]
			delete(stored, "first")
			delete(h.images, "shop:v1")
		}, "first", "[shop@digest]", "[" + presentFiles + "]"},
		"also gone from the registry": {func(h *fakeHost, stored map[string]image) {
			delete(stored, "first")
			delete(h.images, "shop:v1")
		}, "id of shop:v1", "[shop@digest shop:v1]", "[the earlier image of app is no longer*]"},
		"pruned after a move": {func(_ *fakeHost, stored map[string]image) {
			delete(stored, "first")
		}, "second", "[]", "[the earlier image of app is no longer*]"},
		"installed by 0.10.0": {func(h *fakeHost, _ map[string]image) {
			h.forgetInState("builds")
		}, "second", "[]", "[" + presentFiles + "]"},
	} {
		t.Run(name, func(t *testing.T) {
			withBuilds(t, func(h *fakeHost, stored map[string]image) {
				h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
				h.images["shop:v1"] = image{ID: "second"}
				tt.change(h, stored)
				h.want(h.do(protocol.ForUndo, "v1", "b"), tt.warnings)
				h.want(h.find("app").Image, tt.build)
				h.want(h.pulls, tt.pulls)
			})
		})
	}
}

// compareTag goes through the socket.
func (h *fakeHost) compareTag(tag string) bool {
	near, far := net.Pipe()
	go func() { _ = h.Serve(h.t.Context(), far, far) }()
	moved, err := protocol.TagMoved(h.t.Context(), near, tag)
	must(h.t, err)
	return moved
}

func TestMovedTagOnTheHost(t *testing.T) {
	t.Parallel()
	withBuilds(t, func(h *fakeHost, _ map[string]image) {
		h.want(h.compareTag("v1"), "false")
		h.images["shop:v1"] = image{ID: "second"}
		h.want(h.compareTag("v1"), "true")
		h.want(h.compareTag("v2"), "false")
		h.forgetInState("builds")
		h.want(h.compareTag("v1"), "false")

		h.edit("worker: {", "worker: {build: ., pull_policy: build, ")
		h.want(h.do(protocol.ForRestart, "v1", "a"), "[]")
		h.images["shop:v1"] = image{ID: "built by Compose"}
		h.want(h.compareTag("v1"), "false")
	})
}

func TestMovedTagInTheRegistry(t *testing.T) {
	t.Parallel()
	one := func(system, config string) string {
		return fmt.Sprintf(`{"Descriptor": {"digest": "manifest-%s", "platform": {"os": %q}}, "OCIManifest": {"config": {"digest": %[1]q}}}`, config, system)
	}
	index := func(config, attestation string) string {
		return "[" + one("linux", config) + "," + one("unknown", attestation) + "]"
	}
	const name, hangs, insecure = "registry.test/shop", "hangs", `{"registry.test": {"Secure": false}}`
	for title, tt := range map[string]struct {
		id, digest      string // of the installed image
		tag, byDigest   string // the answers of the registry
		selfSigned, set bool   // set means that Docker has the registry as insecure
		moved           bool
	}{
		"same":                        {id: "a", digest: "x", tag: one("linux", "a")},
		"moved":                       {id: "a", digest: "x", tag: one("linux", "b"), moved: true},
		"same index":                  {id: "a", digest: "x", tag: index("a", "1")},
		"moved index":                 {id: "a", digest: "x", tag: index("b", "1"), moved: true},
		"containerd":                  {id: "manifest-a", digest: "manifest-a", tag: one("linux", "a")},
		"containerd, same index":      {id: "x", digest: "x", tag: index("a", "2"), byDigest: index("a", "1")},
		"containerd, moved index":     {id: "x", digest: "x", tag: index("b", "2"), byDigest: index("a", "1"), moved: true},
		"containerd, no second reply": {id: "x", digest: "x", tag: index("a", "1"), byDigest: hangs},
		"absent":                      {id: "a", digest: "x"},
		"down":                        {id: "a", digest: "x", tag: hangs},
		"never pushed":                {id: "a", tag: one("linux", "b")},
		"insecure":                    {id: "a", digest: "x", tag: one("linux", "b"), selfSigned: true, set: true, moved: true},
		"wrong certificate":           {id: "a", digest: "x", tag: one("linux", "b"), selfSigned: true},
	} {
		t.Run(title, func(t *testing.T) {
			withShop(t, func(h *fakeHost) {
				h.edit("shop:", name+":")
				installed := image{ID: tt.id}
				if tt.digest != "" {
					installed.RepoDigests = []string{name + "@" + tt.digest}
				}
				h.images[name+":v1"] = installed
				h.want(h.do(protocol.ForRestart, "v1", "a"), "[]")

				if tt.set {
					h.answers = map[string]string{"docker info": insecure}
				}
				h.onOutput = func(ctx context.Context, c Command) (string, error) {
					answer := tt.tag
					if strings.Contains(c.Args[len(c.Args)-1], "@") {
						answer = tt.byDigest
					}
					switch {
					case c.Args[1] != "manifest":
						return "", errNotModelled
					case answer == hangs:
						<-ctx.Done()
						return "", ctx.Err()
					case answer == "", tt.selfSigned != slices.Contains(c.Args, "--insecure"):
						return "", errors.New("no such manifest")
					}
					return answer, nil
				}
				start := time.Now()
				h.want(h.compareTag("v1"), fmt.Sprint(tt.moved))
				h.want(time.Since(start) <= 5*time.Second, "true")
				h.want(h.pulls, "[]")
			})
		})
	}
}

// The counts are those of 0.10.0.
func TestCommandsOfAGoodDeploy(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.outputs = nil
		h.want(h.download("v2", "a"), "[shop:v2]")
		download := len(h.outputs)
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
		h.want([]int{download, len(h.outputs), len(h.runs)}, "[7 9 1]")
	})
}

func TestBuildThatTheUserHasStarted(t *testing.T) {
	t.Parallel()
	rollBack := func(h *fakeHost) {
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
		h.want(h.do(protocol.ForRollback, "v1", "a"), "[*]")
	}
	undo := func(h *fakeHost) {
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
		h.want(h.do(protocol.ForUndo, "v1", "b"), "[*]")
	}
	repair := func(h *fakeHost) { h.want(h.do(protocol.ForRepair, "v1", "a"), "[*]") }
	for name, tt := range map[string]struct {
		then    func(*fakeHost)
		crashes bool
		want    string
	}{
		"rollback":          {rollBack, false, "second"},
		"undo":              {undo, false, "second"},
		"repair":            {repair, false, "second"},
		"repair of a crash": {repair, true, "first"},
	} {
		t.Run(name, func(t *testing.T) {
			withBuilds(t, func(h *fakeHost, stored map[string]image) {
				time.Sleep(time.Minute) // virtual
				stored["second"] = image{ID: "second"}
				h.images["shop:v1"] = stored["second"]
				for _, c := range h.all.Of("app", "worker") {
					byHand := h.find(c.ID)
					byHand.Image = "second"
					byHand.Created = time.Now()
					if tt.crashes {
						byHand.State.Status, byHand.State.ExitCode = "restarting", 1
					}
				}

				moved := h.compareTag("v1")
				tt.then(h)
				h.want(h.find("app").Image, tt.want)
				h.want(moved, fmt.Sprint(tt.crashes))
			})
		})
	}
}
