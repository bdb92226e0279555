package install

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

const (
	untestedBuild = "the image of app is not the build that its deploy has tested"
	lacksBuild    = untestedBuild + ", and the host cannot get that build*new tag"
)

func digestOf(build string) string { return fmt.Sprintf("sha256:%064x", build) }

func pushed(build string) image {
	return image{ID: build, RepoDigests: []string{"shop@" + digestOf(build)}}
}

// testedAs returns the builds of a deploy whose hosts have run one build of an image.
func testedAs(name, build string) protocol.Builds {
	return protocol.BuildsOf([]protocol.Digests{{protocol.ImageKey(name): digestOf(build)}})
}

// useRegistry gives the host a registry in which the tags v1 and v2 name the build "moved". It still
// has the build "tested". The result has its images by their names.
func (h *fakeHost) useRegistry() map[string]image {
	registry := map[string]image{
		"shop:v1":                    pushed("moved"),
		"shop:v2":                    pushed("moved"),
		"shop@" + digestOf("tested"): pushed("tested"),
	}
	fetch := func(from map[string]image, source, name string) error {
		found, ok := from[source]
		if !ok {
			return errors.New("no such image")
		}
		h.images[name] = found
		return nil
	}
	h.onPull = func(context.Context) error {
		name := h.pulls[len(h.pulls)-1]
		return fetch(registry, name, name)
	}
	h.onOutput = func(_ context.Context, c Command) (string, error) {
		if c.Args[1] != "tag" {
			return "", errNotModelled
		}
		return "", fetch(h.images, c.Args[3], c.Args[4])
	}
	return registry
}

func TestLateInstallStartsTheTestedBuild(t *testing.T) {
	t.Parallel()
	type change func(h *fakeHost, registry map[string]image, o *protocol.Order)
	collected := func(_ *fakeHost, registry map[string]image, _ *protocol.Order) {
		delete(registry, "shop@"+digestOf("tested"))
	}
	inMachineImage := func(h *fakeHost, _ map[string]image, _ *protocol.Order) { h.images["shop:v2"] = pushed("stale") }
	as := func(purpose protocol.Purpose) change {
		return func(_ *fakeHost, _ map[string]image, o *protocol.Order) {
			o.Purpose = purpose
			o.Rollout = "a"
		}
	}
	const old = "id of shop:v1"

	for name, tt := range map[string]struct {
		changes       []change
		build, result string
		pulls         int
	}{
		"the tag has moved": {nil, "tested", "[]", 2},
		"the tag is the same": {[]change{func(_ *fakeHost, registry map[string]image, _ *protocol.Order) {
			registry["shop:v2"] = pushed("tested")
		}}, "tested", "[]", 1},
		"the tag is deleted": {[]change{func(_ *fakeHost, registry map[string]image, _ *protocol.Order) {
			delete(registry, "shop:v2")
		}}, "tested", "[]", 2},
		"the host has another build": {[]change{inMachineImage}, "tested", "[]", 1},
		"the host has the build, and needs no registry": {[]change{func(h *fakeHost, registry map[string]image, _ *protocol.Order) {
			h.images["shop:v2"] = pushed("tested")
			h.edit("app:\n", "app:\n    pull_policy: always\n")
			clear(registry)
		}}, "tested", "[]", 0},
		"the hosts have tested both builds": {[]change{func(_ *fakeHost, _ map[string]image, o *protocol.Order) {
			o.Builds += " " + testedAs("shop:v2", "moved")
		}}, "moved", "[]", 1},

		"the build is gone": {[]change{collected}, old, lacksBuild, 2},
		"the build is gone, and no other host serves": {[]change{collected, func(_ *fakeHost, _ map[string]image, o *protocol.Order) {
			o.Alone = true
		}}, "moved", "[" + untestedBuild + "]", 2},
		"the registry is down": {[]change{func(_ *fakeHost, registry map[string]image, o *protocol.Order) {
			clear(registry)
			o.Alone = true
		}}, old, "no such image*", 2},

		"a repair":                         {[]change{as(protocol.ForRepair)}, "tested", "[*]", 2},
		"a repair without the build":       {[]change{as(protocol.ForRepair), collected}, old, lacksBuild, 2},
		"an undo":                          {[]change{as(protocol.ForUndo)}, "tested", "[*]", 2},
		"an undo without the build":        {[]change{as(protocol.ForUndo), collected}, "moved", "[*" + untestedBuild + "*]", 2},
		"an undo that needs no registry":   {[]change{as(protocol.ForUndo), inMachineImage}, "stale", "[*]", 0},
		"a deploy takes the tag as it is":  {[]change{as(protocol.ForDeploy)}, "moved", "[]", 1},
		"a restart takes the tag as it is": {[]change{as(protocol.ForRestart)}, "moved", "[]", 1},

		"a release without digests": {[]change{func(_ *fakeHost, _ map[string]image, o *protocol.Order) {
			o.Builds = ""
		}}, "moved", "[]", 1},
		"the other hosts have another repository": {[]change{func(_ *fakeHost, _ map[string]image, o *protocol.Order) {
			o.Builds = testedAs("shop-arm64:v2", "tested")
		}}, "moved", "[]", 1},
		"the host builds its image": {[]change{inMachineImage, func(h *fakeHost, _ map[string]image, _ *protocol.Order) {
			h.edit("app:\n", "app:\n    pull_policy: never\n")
		}}, "stale", "[]", 0},
		"text that is no digest": {[]change{func(_ *fakeHost, _ map[string]image, o *protocol.Order) {
			o.Builds = protocol.Builds(protocol.ImageKey("shop:v2") + "@other/image")
		}}, "moved", "[]", 1},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(h *fakeHost) {
				registry := h.useRegistry()
				order := protocol.Order{Release: "v2", Builds: testedAs("shop:v2", "tested")}
				for _, do := range tt.changes {
					do(h, registry, &order)
				}

				h.want(h.carry(order, nil), tt.result)
				h.want(h.find("app").Image, tt.build)
				h.want(len(h.pulls), fmt.Sprint(tt.pulls))
				report := h.report()
				h.want(report.Order.Builds, "")
				warns := strings.Contains(fmt.Sprint(report.Drift), untestedBuild)
				h.want(warns, fmt.Sprint(tt.build != old && strings.Contains(tt.result, untestedBuild)))
			})
		})
	}
}

// "docker load" brings no digest of the registry. The builds come from the report of another host.
func TestLateInstallOfALoadedImage(t *testing.T) {
	t.Parallel()
	tested := pushed("tested")
	tested.ID = digestOf("config")
	var builds protocol.Builds
	withShop(t, func(h *fakeHost) {
		h.useRegistry()["shop:v2"] = tested
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
		builds = protocol.BuildsOf([]protocol.Digests{h.report().Digests})
	})

	const unknown = "the image of app may not be the build that its deploy has tested"
	for name, tt := range map[string]struct {
		loaded        image
		registryWorks bool
		build, result string
	}{
		"the same ID":                 {image{ID: tested.ID}, false, tested.ID, "[]"},
		"the same ID, from a mirror":  {image{ID: tested.ID, RepoDigests: []string{"mirror@" + digestOf("x")}}, false, tested.ID, "[]"},
		"another ID":                  {image{ID: "loaded"}, false, "loaded", "[" + unknown + "]"},
		"another ID, with a registry": {image{ID: "loaded"}, true, "tested", "[]"},
		// This image store does not tell a loaded image from one that an earlier try has pulled.
		"containerd": {image{ID: digestOf("x"), RepoDigests: []string{"shop@" + digestOf("x")}}, false, "id of shop:v1", unknown + ", and*"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, order := range []protocol.Order{{}, {Purpose: protocol.ForRepair, Rollout: "a"}} {
				withShop(t, func(h *fakeHost) {
					if registry := h.useRegistry(); !tt.registryWorks {
						clear(registry)
					}
					h.images["shop:v2"] = tt.loaded
					order.Release = "v2"
					order.Builds = builds
					result := h.carry(order, nil)
					if order.Purpose == "" {
						h.want(result, tt.result)
					}
					h.want(h.find("app").Image, tt.build)
					h.want(strings.Contains(fmt.Sprint(h.report().Drift), unknown), fmt.Sprint(tt.build == "loaded"))
				})
			}
		})
	}
}

func TestBuildStartedByHandWarns(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.useRegistry()
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
		h.find("db").Image = "newer" // no deploy tests its build
		h.want(h.report().Drift, "[]")

		h.find("app").Image = digestOf("moved") // the ID of the same build with the image store of containerd
		h.want(h.report().Drift, "[]")

		h.find("app").Image = "pushed again"
		h.want(h.report().Drift, "*"+untestedBuild+"*new tag*")
		h.want(h.report().Observed.Differences, "[]")

		h.want(h.do(protocol.ForDeploy, "v1", "b"), "[]")
		h.want(h.report().Drift, "[]")
	})
}

func TestSignedReleaseOnlyComparesItsBuild(t *testing.T) {
	t.Parallel()
	withKey(t, func(h keyedHost) {
		registry := h.useRegistry()
		value := h.seal("new")
		order := protocol.Order{Builds: testedAs("shop:v1", "tested")}
		h.want(h.carry(order, value), lacksBuild)
		h.want(h.pulls, "[shop:v1]")
		h.wantOriginal()

		// The next try finds the tag set back.
		registry["shop:v1"] = pushed("tested")
		h.want(h.carry(order, value), "[]")
		h.want(h.find("app").Image, "tested")

		// The way back to the plain tag opens no other image either.
		registry["shop@"+digestOf("other")] = pushed("other")
		h.want(h.carry(protocol.Order{Release: "v1", Builds: testedAs("shop:v1", "other"), Alone: true}, nil), "[*]")
		h.want(h.find("app").Image, "tested")
	})
}

// The host may serve, and no deploy has drained it.
func TestBuildsRestartNoInstalledRelease(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.useRegistry()
		h.want(h.carry(protocol.Order{Release: "v1", Builds: testedAs("shop:v1", "tested")}, nil), "skipped")
	})
}

func TestOwnRecordOutranksTheTestedBuilds(t *testing.T) {
	t.Parallel()
	withBuilds(t, func(h *fakeHost, _ map[string]image) {
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
		h.want(h.carry(protocol.Order{Release: "v1", AfterUndo: true, Builds: testedAs("shop:v1", "tested")}, nil), "[*]")
		h.want(h.find("app").Image, "first")
		h.want(h.pulls, "[]")
	})
}

func TestReportHasTheDigests(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.useRegistry()
		builds := func() protocol.Builds { return protocol.BuildsOf([]protocol.Digests{h.report().Digests}) }
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
		h.want(builds().Of("shop:v2"), "["+digestOf("moved")+"]")

		// The image store of containerd gives a local build a digest, which no registry has.
		const name = "registry.test/shop"
		h.edit("shop:", name+":")
		h.images[name+":v3"] = image{ID: digestOf("local"), RepoDigests: []string{name + "@" + digestOf("local")}}
		h.want(h.do(protocol.ForDeploy, "v3", "b"), "[the pull of*]")
		h.want(builds(), "")
	})
}

func TestRepositoryOf(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"shop:v1":                    "shop",
		"registry.test:5000/shop:v1": "registry.test:5000/shop",
		"registry.test:5000/shop-v1": "registry.test:5000/shop-v1",
	} {
		if got := repositoryOf(name); got != want {
			t.Errorf("%s: got %s", name, got)
		}
	}
}
